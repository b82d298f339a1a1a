# The toolchain file of the presets that use clang.
include(${CMAKE_CURRENT_LIST_DIR}/SluiceClang.cmake)
sluice_find_clang(CMAKE_CXX_COMPILER)
if(NOT CMAKE_CXX_COMPILER)
    message(FATAL_ERROR "This preset needs clang 22 or later, as the command clang++-22 or clang++")
endif()
