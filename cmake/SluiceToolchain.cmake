# Refuses an old compiler or standard library before anything is built. The headers decide what is too old.
include_guard(GLOBAL)

if(NOT SLUICE_HAS_TOOLCHAIN)
    try_compile(SLUICE_HAS_TOOLCHAIN
        SOURCE_FROM_CONTENT toolchain.cpp "#include <sluice/codec/detail/toolchain.hpp>\nint main() {}\n"
        CMAKE_FLAGS "-DINCLUDE_DIRECTORIES=${PROJECT_SOURCE_DIR}/include" -DCMAKE_CXX_SCAN_FOR_MODULES=OFF
        CXX_STANDARD 23)
endif()
if(NOT SLUICE_HAS_TOOLCHAIN)
    message(FATAL_ERROR
        "Sluice needs g++ 16 or later, or clang 22 or later with the standard library of that g++. "
        "${CMAKE_CXX_COMPILER} (${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}) is older, or uses another library. "
        "docs/guides/install.md shows how to get and select one.")
endif()
