# What each folder of property tests needs, so that `./dev proptest FOLDER` builds nothing else.

# Sets the variables that `sources` and `libraries` name. An empty `folder` selects all property tests.
function(sluice_property_folder folder sources libraries)
    set(support_engine property transcript world world_end)
    set(support_client broker broker_coordinator broker_socket network virtual_time)
    set(layers_engine engine audit)
    set(layers_channels redis node test)

    set(here ${CMAKE_CURRENT_FUNCTION_LIST_DIR})
    cmake_path(APPEND here "${folder}" *.cpp OUTPUT_VARIABLE pattern)
    file(GLOB_RECURSE files CONFIGURE_DEPENDS ${pattern})
    if(NOT files)
        message(FATAL_ERROR "SLUICE_PROPTEST_FOLDER: proptests/${folder} has no tests")
    endif()
    list(FILTER files EXCLUDE REGEX "/proptests/forms/[^/]+$")  # see forms/tests.cmake
    foreach(name IN LISTS support_${folder})
        list(APPEND files ${here}/support/${name}.cpp)
    endforeach()
    set(${sources} ${files} PARENT_SCOPE)

    if(NOT folder)
        set(needed sluice)
    elseif(DEFINED layers_${folder})
        set(needed ${layers_${folder}})
    else()
        set(needed ${folder})
    endif()
    list(TRANSFORM needed PREPEND sluice_)
    set(${libraries} ${needed} PARENT_SCOPE)
endfunction()
