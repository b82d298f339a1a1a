# Sets `result` to the command that runs clang with the standard library of the command g++, or to nothing.
# Debian's clang would otherwise use the library of Debian's own g++.
function(sluice_find_clang result)
    find_program(clang NAMES clang++-22 clang++ NO_CACHE)
    execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc OUTPUT_STRIP_TRAILING_WHITESPACE)
    cmake_path(GET libgcc PARENT_PATH folder)
    cmake_path(NORMAL_PATH folder)
    set(${result} "" PARENT_SCOPE)
    if(clang)
        set(${result} ${clang} --gcc-install-dir=${folder} PARENT_SCOPE)
    endif()
endfunction()
