# Defines the target sluice_scheduler where the scheduler works.
include_guard(GLOBAL)
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux" OR CMAKE_CROSSCOMPILING OR NOT CMAKE_SIZEOF_VOID_P EQUAL 8
   OR CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
    return()
endif()
include(CheckCXXSourceCompiles)
check_cxx_source_compiles([[
    #include <cstdlib>
    #if !defined(__GLIBC__)
    #error
    #endif
    int main() {}
]] SLUICE_HAS_GNU_LIBRARIES)
if(NOT SLUICE_HAS_GNU_LIBRARIES)
    return()
endif()

add_library(sluice_scheduler OBJECT ${CMAKE_CURRENT_LIST_DIR}/scheduler.cpp
    ${CMAKE_CURRENT_LIST_DIR}/replaced_sockets.cpp ${CMAKE_CURRENT_LIST_DIR}/replaced_threads.cpp)
set_target_properties(sluice_scheduler PROPERTIES CXX_EXTENSIONS OFF)
target_compile_features(sluice_scheduler PRIVATE cxx_std_23)
target_compile_options(sluice_scheduler PRIVATE -O1)
target_include_directories(sluice_scheduler PUBLIC ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(sluice_scheduler PUBLIC ${CMAKE_DL_LIBS})
if(CMAKE_CXX_FLAGS MATCHES "--coverage")
    target_compile_definitions(sluice_scheduler PRIVATE SLUICE_COVERAGE)
endif()
sluice_set_warnings(sluice_scheduler)
