# What shortens a rebuild: precompiled headers, and units without the files that are being edited.
include_guard(GLOBAL)

# sluice_precompile(<target> <header>...)
function(sluice_precompile target)
    target_precompile_headers(${target} PRIVATE ${ARGN})
    # Clang's precompiled header differs in each folder. With CCACHE_PCH_EXTSUM, which ./dev sets, ccache hashes this
    # file instead. A constant is enough, because ccache also sees the headers in clang's preprocessor output.
    if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
        file(CONFIGURE OUTPUT CMakeFiles/${target}.dir/cmake_pch.hxx.pch.sum CONTENT "${target}\n")
        # The header names its sources by absolute path. An option without effect keeps ccache from serving it to another checkout.
        string(MD5 folder "${PROJECT_BINARY_DIR}")
        set_property(SOURCE ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${target}.dir/cmake_pch.hxx.cxx APPEND
                     PROPERTY COMPILE_OPTIONS -frandom-seed=${folder})
    endif()
endfunction()

if(SLUICE_EDITING)  # Both lists stay empty outside a git checkout.
    set(git_options WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} ERROR_QUIET OUTPUT_VARIABLE)
    execute_process(COMMAND git diff --name-only --relative HEAD -- *.cpp ${git_options} sluice_edited)
    execute_process(COMMAND git ls-files --others --exclude-standard -- *.cpp ${git_options} sluice_untracked)
    string(REPLACE "\n" ";" sluice_edited "${sluice_edited}")
    string(REPLACE "\n" ";" sluice_untracked "${sluice_untracked}")
endif()

# Compiles each file that differs from HEAD alone. The other files keep their units, so only one unit changes.
function(sluice_separate_edited target files_max)
    set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
    get_target_property(sources ${target} SOURCES)
    set(position 0)
    foreach(source IN LISTS sources)
        cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE name)
        if(name IN_LIST sluice_untracked)
            continue()
        endif()
        math(EXPR unit "${position} / ${files_max}")
        math(EXPR position "${position} + 1")
        if(NOT name IN_LIST sluice_edited)
            set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${unit})
        endif()
    endforeach()
endfunction()
