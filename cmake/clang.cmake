# The toolchain file of the presets that use clang: the lowest installed version from 16 on.
foreach(version RANGE 16 49)
    find_program(CMAKE_CXX_COMPILER clang++-${version})
endforeach()
find_program(CMAKE_CXX_COMPILER clang++ REQUIRED)
