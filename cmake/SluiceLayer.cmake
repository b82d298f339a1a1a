# How a layer of the library becomes a target, and how all of them are installed.
#
#   sluice_add_layer(<name> [DEPENDS <layer>...] [PACKAGES <package>...] [LIBRARIES <target>...]
#                    [CONTAINS <private layer>...])
#
# makes the static library sluice_<name> of src/<name>/**.cpp and include/sluice/<name>/**.hpp; codec
# has the headers directly in include/sluice/ as well. DEPENDS names layers below it: one that does
# not exist (yet) is left out. PACKAGES are found here and by whoever finds the installed package;
# LIBRARIES are the targets that come from them. CONTAINS names layers without public headers, which
# are compiled into this archive and have no target of their own.
#
#   sluice_finish_layers()
#
# makes libsluice.so of the same objects, if SLUICE_SHARED (which BUILD_SHARED_LIBS turns on), and
# sluice::sluice of all layers. sluice::<name> is what users link: the layer's archive, or, with
# BUILD_SHARED_LIBS, the shared library and what the layer's headers need.
#
#   sluice_need(<package> <option> <Debian's package>)
#
# finds what an option needs, or says what to install.
#
# cmake/SluiceInstall.cmake installs all that.
include_guard(GLOBAL)
include(SluicePlatform)

set_property(GLOBAL PROPERTY SLUICE_LAYERS "")

# find_package for what an option needs; where it is missing, the error names the option and Debian's package.
macro(sluice_need package option debian)
    find_package(${package} QUIET)
    if(NOT ${package}_FOUND)
        message(FATAL_ERROR
            "${option} needs ${package}, which was not found (Debian: ${debian}). Install it, or configure with "
            "-D${option}=OFF; docs/guides/install.md lists what each option needs.")
    endif()
endmacro()

# Most of a file's compile time is that of Asio and GoogleTest, so files are compiled together, `files_max` at a time
# (0: all). Local names therefore differ between the files of a folder. The preset `dev` compiles each file alone.
function(sluice_unite target files_max)
    if(SLUICE_UNIT_FILES_MAX AND (files_max EQUAL 0 OR files_max GREATER SLUICE_UNIT_FILES_MAX))
        set(files_max ${SLUICE_UNIT_FILES_MAX})
    endif()
    # The linker then inlines across units, and smaller ones keep each compiler process below 2 GB.
    sluice_detect_lto(lto)
    if(lto AND (files_max EQUAL 0 OR files_max GREATER 28))
        set(files_max 28)
    endif()
    if(lto)  # By default, g++ lets its heap double between two garbage collections.
        target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-expand=25>)
    endif()
    set_target_properties(${target} PROPERTIES UNITY_BUILD ${SLUICE_UNITY} UNITY_BUILD_BATCH_SIZE ${files_max})
    if(SLUICE_EDITING AND files_max GREATER 0)
        sluice_separate_edited(${target} ${files_max})
    endif()
    # A unit names its files by their whole paths. Without those in __FILE__, ccache serves a clone in another folder.
    if(NOT MSVC)
        target_compile_options(${target} PRIVATE -fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=)
    endif()
    # g++ takes each file of a unit for a header, in which a member of a local type would be a mistake.
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

# Whether CMake's property or any compiler flag turns on link-time optimisation, in any configuration.
function(sluice_detect_lto result)
    get_directory_property(options COMPILE_OPTIONS)
    set(${result} OFF PARENT_SCOPE)
    foreach(config IN ITEMS None ${CMAKE_BUILD_TYPE} ${CMAKE_CONFIGURATION_TYPES})
        string(TOUPPER ${config} config)
        if(CMAKE_INTERPROCEDURAL_OPTIMIZATION OR CMAKE_INTERPROCEDURAL_OPTIMIZATION_${config}
           OR "${CMAKE_CXX_COMPILER_ARG1} ${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${config}} ${options}" MATCHES "-flto")
            set(${result} ON PARENT_SCOPE)
        endif()
    endforeach()
endfunction()

function(sluice_add_layer name)
    cmake_parse_arguments(PARSE_ARGV 1 layer "" "" "DEPENDS;PACKAGES;LIBRARIES;CONTAINS")

    # Globbing, because the tree is the list: there is one .cpp per header, at the same place below
    # src/ as the header has below include/sluice/, and a file that is there is meant to be built.
    # CONFIGURE_DEPENDS makes each build look again, so that a new file is never forgotten.
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/src/${name}/*.cpp)
    file(GLOB_RECURSE headers CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/include/sluice/${name}/*.hpp)
    if(NOT sources)
        return()
    endif()
    foreach(part IN LISTS layer_CONTAINS)
        file(GLOB_RECURSE part_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/src/${part}/*.cpp)
        list(APPEND sources ${part_sources})
    endforeach()
    if(name STREQUAL "codec")
        file(GLOB root_headers CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/include/sluice/*.hpp)
        list(APPEND headers ${root_headers})
    endif()

    foreach(package IN LISTS layer_PACKAGES)
        separate_arguments(arguments UNIX_COMMAND "${package}")
        find_package(${arguments} REQUIRED)
    endforeach()

    set(target sluice_${name})
    add_library(${target} STATIC ${sources})
    # A part of somebody's project is compiled as far as that project links it.
    if(NOT PROJECT_IS_TOP_LEVEL AND NOT SLUICE_INSTALL)
        set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
    endif()
    target_sources(${target} PUBLIC
        FILE_SET HEADERS BASE_DIRS ${PROJECT_SOURCE_DIR}/include FILES ${headers})
    # Headers that only the layer's own sources see.
    target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/src)
    target_compile_features(${target} PUBLIC cxx_std_23)
    set_target_properties(${target} PROPERTIES
        CXX_EXTENSIONS OFF
        EXPORT_NAME ${name}
        # The archives' objects are the shared library's, so that nothing is compiled twice.
        POSITION_INDEPENDENT_CODE ON
        CXX_VISIBILITY_PRESET hidden
        VISIBILITY_INLINES_HIDDEN ON)
    # Nobody puts functions of their own in the place of ours: calls within a file stay calls or are inlined.
    if(NOT WIN32 AND NOT APPLE)
        target_compile_options(${target} PRIVATE -fno-semantic-interposition)
    endif()
    # On the hot path, inlining is worth its size. In net, g++ then vectorises Beast's masking of WebSocket frames.
    if(name MATCHES "^(codec|engine|net)$" AND CMAKE_BUILD_TYPE MATCHES "^(Release|RelWithDebInfo)$" AND NOT MSVC)
        target_compile_options(${target} PRIVATE -O3)
    endif()
    # Hot paths run through several files: in one unit the compiler sees them whole.
    if(MINGW)  # The section names of one object file are limited to 10 MB, which the unoptimised client exceeds.
        sluice_unite(${target} 40)
    else()
        sluice_unite(${target} 0)
    endif()
    # But in a unit that large g++ makes the encoder of transfers a tenth longer.
    if(name STREQUAL "codec" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
        set_source_files_properties(${PROJECT_SOURCE_DIR}/src/codec/performatives.cpp
            PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
    endif()
    sluice_set_warnings(${target})
    sluice_detect_lto(lto)
    if(lto AND layer_DEPENDS)
        target_compile_definitions(${target} PRIVATE SLUICE_LINK_TIME_OPTIMISATION)  # for src/codec/flatten.hpp
    endif()
    if(SLUICE_FUZZ AND NOT name MATCHES "^(dispatch|channel|redis|test|rabbitmq|azure)$")  # no fuzz target reaches these
        target_compile_options(${target} PRIVATE -fsanitize=fuzzer-no-link)
    endif()

    set(depends "")
    foreach(dependency IN LISTS layer_DEPENDS)
        if(TARGET sluice_${dependency})
            target_link_libraries(${target} PUBLIC sluice_${dependency})
            list(APPEND depends ${dependency})
        endif()
    endforeach()
    target_link_libraries(${target} PUBLIC ${layer_LIBRARIES})

    set_property(GLOBAL APPEND PROPERTY SLUICE_LAYERS ${name})
    set_property(GLOBAL PROPERTY SLUICE_PACKAGES_${name} "${layer_PACKAGES}")
    set_property(GLOBAL PROPERTY SLUICE_LIBRARIES_${name} "${layer_LIBRARIES}")
    set_property(GLOBAL PROPERTY SLUICE_DEPENDS_${name} "${depends}")

    if(NOT BUILD_SHARED_LIBS)
        add_library(sluice::${name} ALIAS ${target})
        return()
    endif()
    add_library(${target}_api INTERFACE)
    add_library(sluice::${name} ALIAS ${target}_api)
    target_link_libraries(${target}_api INTERFACE sluice_shared ${layer_LIBRARIES})
    foreach(dependency IN LISTS depends)
        target_link_libraries(${target}_api INTERFACE sluice_${dependency}_api)
    endforeach()
endfunction()

# One shared library for all layers: they call each other's inside, which stays hidden in it.
function(sluice_add_shared)
    add_library(sluice_shared SHARED)
    if(NOT PROJECT_IS_TOP_LEVEL AND NOT SLUICE_INSTALL)
        set_target_properties(sluice_shared PROPERTIES EXCLUDE_FROM_ALL ON)
    endif()
    foreach(layer IN LISTS ARGN)
        get_property(libraries GLOBAL PROPERTY SLUICE_LIBRARIES_${layer})
        target_sources(sluice_shared PRIVATE $<TARGET_OBJECTS:sluice_${layer}>)
        target_link_libraries(sluice_shared PRIVATE ${libraries})
    endforeach()
    target_include_directories(sluice_shared INTERFACE
        $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>
        $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
    target_compile_features(sluice_shared INTERFACE cxx_std_23)
    set_target_properties(sluice_shared PROPERTIES
        OUTPUT_NAME sluice
        EXPORT_NAME shared
        LINKER_LANGUAGE CXX
        VERSION ${SLUICE_ABI_VERSION}.${PROJECT_VERSION}
        SOVERSION ${SLUICE_ABI_VERSION})
    sluice_limit_exports(sluice_shared)
endfunction()

function(sluice_finish_layers)
    get_property(layers GLOBAL PROPERTY SLUICE_LAYERS)
    if(NOT layers)
        message(WARNING "no layer has a source file below ${PROJECT_SOURCE_DIR}/src")
        return()
    endif()
    if(SLUICE_SHARED)
        sluice_add_shared(${layers})
    endif()

    # For our own programs, which may see the inside: the archives.
    add_library(sluice_sluice INTERFACE)
    list(TRANSFORM layers PREPEND sluice_ OUTPUT_VARIABLE targets)
    target_link_libraries(sluice_sluice INTERFACE ${targets})
    if(NOT BUILD_SHARED_LIBS)
        add_library(sluice::sluice ALIAS sluice_sluice)
        return()
    endif()
    add_library(sluice_api INTERFACE)
    add_library(sluice::sluice ALIAS sluice_api)
    list(TRANSFORM targets APPEND _api)
    target_link_libraries(sluice_api INTERFACE ${targets})
endfunction()
