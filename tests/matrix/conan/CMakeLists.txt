# A user of the Conan package. The matrix copies it, with round_trip.cpp, out of the checkout.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES CXX)

find_package(sluice 3 REQUIRED COMPONENTS node)
add_executable(round_trip round_trip.cpp)
target_link_libraries(round_trip PRIVATE sluice::node)
