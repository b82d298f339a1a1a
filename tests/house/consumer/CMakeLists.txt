# What a user of the installed library writes; built by the tests install_consumer and packages.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES CXX)

set(VERSION 3 CACHE STRING "of the library")
find_package(sluice ${VERSION} REQUIRED COMPONENTS ${COMPONENTS})

add_executable(consumer main.cpp)
target_link_libraries(consumer PRIVATE sluice::sluice)
foreach(component IN LISTS COMPONENTS)
    target_link_libraries(consumer PRIVATE sluice::${component})
endforeach()

# A whole program, which uses every layer below the one that it names.
if("client" IN_LIST COMPONENTS)
    add_executable(hello ../../../examples/hello.cpp)
    target_link_libraries(hello PRIVATE sluice::client)
endif()
if("node" IN_LIST COMPONENTS)
    add_executable(round_trip round_trip.cpp)
    target_link_libraries(round_trip PRIVATE sluice::node)
endif()
