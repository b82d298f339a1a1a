# What a user writes who builds the library as a part of his own project; built by the test
# subdirectory_consumer, with one layer, since that is compiled again.
cmake_minimum_required(VERSION 4.4)
project(subdirectory_consumer LANGUAGES CXX)

include(FetchContent)
FetchContent_Declare(sluice SOURCE_DIR ${SLUICE_SOURCE})
FetchContent_MakeAvailable(sluice)

add_executable(consumer ../consumer/main.cpp)
target_link_libraries(consumer PRIVATE sluice::codec)
