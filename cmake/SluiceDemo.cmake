# The programs of `./dev demo`, and the relay through which they and the tests watch or break a connection.
include_guard(GLOBAL)
include(SluiceLayer)

add_library(sluice_relay STATIC EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/tests/support/relay.cpp)
target_link_libraries(sluice_relay PRIVATE Boost::headers Threads::Threads ${SLUICE_SYSTEM_LIBRARIES})
set_target_properties(sluice_relay PROPERTIES CXX_EXTENSIONS OFF)
sluice_set_warnings(sluice_relay)

# With SLUICE_INTEROP they are among the programs of interop/flow.
if((SLUICE_DEMO OR SLUICE_TOOLS) AND NOT SLUICE_INTEROP AND NOT WIN32)
    sluice_need(CLI11 SLUICE_DEMO libcli11-dev)
    foreach(name IN ITEMS reproducer tap)
        add_executable(interop_${name} EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/interop/flow/${name}.cpp)
        target_include_directories(interop_${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
        target_link_libraries(interop_${name} PRIVATE sluice_node sluice_relay CLI11::CLI11)
        set_target_properties(interop_${name} PROPERTIES
            CXX_EXTENSIONS OFF
            OUTPUT_NAME ${name}
            RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/interop)
        sluice_set_warnings(interop_${name})
    endforeach()
endif()
