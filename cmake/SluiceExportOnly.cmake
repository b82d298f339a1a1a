# sluice_export_only(<target> <pattern>...)
#
# Makes a shared library or module that contains Sluice export only the symbols that match a pattern, such as
# "metrics_*" or "metrics::*". Its Boost.Asio then cannot clash with another version in the process. Hidden visibility
# is not enough, because Asio's headers override it.
function(sluice_export_only target)
    get_target_property(type ${target} TYPE)
    if(NOT type MATCHES "^(SHARED|MODULE)_LIBRARY$")
        message(FATAL_ERROR "sluice_export_only: ${target} must be a SHARED or MODULE library.")
    elseif(ARGC LESS 2)
        message(FATAL_ERROR "sluice_export_only: name the symbols that ${target} exports, for example \"${target}_*\".")
    elseif(WIN32 OR APPLE)
        message(FATAL_ERROR "sluice_export_only needs a linker with version scripts, as on Linux.")
    endif()
    get_target_property(type sluice::codec TYPE)
    if(NOT type STREQUAL "STATIC_LIBRARY")
        message(FATAL_ERROR "sluice_export_only needs Sluice's static libraries, because libsluice.so shares Asio's "
            "state with the process. Install them, and set SLUICE_USE_SHARED to OFF before find_package(sluice).")
    endif()

    # C++ patterns match demangled names, and also the names of C functions.
    set(script ${CMAKE_CURRENT_BINARY_DIR}/${target}.exports)
    set(patterns ${ARGN})
    foreach(pattern IN LISTS ARGN)
        if(pattern MATCHES "::")  # A pattern cannot contain spaces.
            foreach(generated IN ITEMS typeinfo?for typeinfo?name?for vtable?for VTT?for virtual?thunk?to
                    non-virtual?thunk?to covariant?return?thunk?to guard?variable?for TLS?init?function?for)
                list(APPEND patterns "${generated}?${pattern}")
            endforeach()
        endif()
    endforeach()
    list(JOIN patterns "; " patterns)
    file(CONFIGURE OUTPUT ${script} @ONLY CONTENT "{\n    global: extern \"C++\" { @patterns@; };\n    local: *;\n};\n")
    # nodelete: dlclose() must not unmap code that a thread's destructors or a pending name lookup still use.
    target_link_options(${target} PRIVATE "LINKER:--version-script=${script}" LINKER:-z,nodelete)
    set_property(TARGET ${target} APPEND PROPERTY LINK_DEPENDS ${script})
endfunction()
