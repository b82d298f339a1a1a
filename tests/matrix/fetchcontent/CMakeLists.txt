# A user's project that clones Sluice. The matrix copies it, with round_trip.cpp, out of the checkout.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES CXX)

include(FetchContent)
FetchContent_Declare(sluice GIT_REPOSITORY ${URL} GIT_TAG ${TAG})
FetchContent_MakeAvailable(sluice)

add_executable(round_trip round_trip.cpp)
target_link_libraries(round_trip PRIVATE sluice::node)
