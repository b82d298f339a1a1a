# The `sluice` command: tools/*.cpp and each subcommand's *_command.cpp, which read the command line. The rest of
# tools/ is a library for the command and its tests, and is not installed.
include_guard(GLOBAL)
include(SluiceLayer)

sluice_need(CLI11 SLUICE_TOOLS libcli11-dev)
sluice_need(ZLIB SLUICE_TOOLS zlib1g-dev)

file(GLOB command_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tools/*.cpp ${PROJECT_SOURCE_DIR}/tools/*/*_command.cpp)
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tools/*.cpp)
list(REMOVE_ITEM sources ${command_sources})
add_library(sluice_tools STATIC ${sources})
target_include_directories(sluice_tools PUBLIC ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/src)
# The include directory of CLI11 can hold another Boost, with which the command would link and then crash.
target_include_directories(sluice_tools PRIVATE ${PROJECT_BINARY_DIR}/boost_check)
target_link_libraries(sluice_tools PUBLIC
    sluice_client sluice_node sluice_channel sluice_rabbitmq sluice_azure Boost::headers Threads::Threads
    CLI11::CLI11 ZLIB::ZLIB)
set_target_properties(sluice_tools PROPERTIES CXX_EXTENSIONS OFF)
list(LENGTH sources count)
math(EXPR half "(${count} + 1) / 2")
sluice_unite(sluice_tools ${half})
sluice_set_warnings(sluice_tools)

add_executable(sluice_command ${command_sources})
target_link_libraries(sluice_command PRIVATE sluice_tools)
set_target_properties(sluice_command PROPERTIES
    CXX_EXTENSIONS OFF
    OUTPUT_NAME sluice
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tools)
sluice_unite(sluice_command 0)
sluice_set_warnings(sluice_command)

if(MSVC)
    target_sources(sluice_command PRIVATE ${PROJECT_SOURCE_DIR}/tools/platform/windows.manifest)
elseif(WIN32)
    target_sources(sluice_command PRIVATE ${PROJECT_SOURCE_DIR}/tools/platform/windows.rc)
else()
    sluice_need(Pcap SLUICE_TOOLS libpcap-dev)
    target_link_libraries(sluice_tools PUBLIC Pcap::pcap)
endif()

install(TARGETS sluice_command COMPONENT tools RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES ${PROJECT_SOURCE_DIR}/tools/completion/sluice.bash
    COMPONENT tools DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME sluice)
