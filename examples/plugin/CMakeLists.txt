# A plugin that contains Sluice, for a program in C or C++17. Build it against the installed package.
cmake_minimum_required(VERSION 4.4)
project(metrics LANGUAGES CXX)

set(SLUICE_USE_SHARED OFF)
find_package(sluice 3 REQUIRED COMPONENTS client)
add_library(metrics SHARED metrics.cpp)
target_link_libraries(metrics PRIVATE sluice::client)
sluice_export_only(metrics "metrics_*")
