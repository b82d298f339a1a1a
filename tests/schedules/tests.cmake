# The scheduler replaces functions of glibc and libstdc++, so it needs a program of its own. A
# sanitizer replaces the same functions; there, client.RandomShutdown runs the generated programs.
if(NOT "client" IN_LIST tested_layers OR NOT TARGET sluice_node)
    return()
endif()
add_test(NAME soak.random_shutdowns COMMAND sluice_client_tests --gtest_filter=RandomShutdown.*)
set_tests_properties(soak.random_shutdowns PROPERTIES
    LABELS soak TIMEOUT 3600 ENVIRONMENT SLUICE_RUNS=2000)

include(${CMAKE_CURRENT_LIST_DIR}/scheduler.cmake)
if(NOT TARGET sluice_scheduler OR CMAKE_CXX_FLAGS MATCHES "--coverage")
    return()
endif()
include(${PROJECT_SOURCE_DIR}/tests/compat/wire/tests.cmake)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/*_test.cpp)
sluice_add_program(sluice_schedules_tests NAME sluice_schedules_tests FOLDER tests SOURCES ${sources}
    LIBRARIES sluice_client sluice_node sluice_scheduler GTest::gtest_main GTest::gmock)
sluice_unite(sluice_schedules_tests 0)
sluice_compile_quickly(sluice_schedules_tests codec engine audit node)
# The assertions of the client and the I/O layer check each turn, so a build without them compiles that
# archive's unit once more. The linker then takes nothing of it from the archive.
if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug" OR CMAKE_CXX_FLAGS_DEBUG MATCHES "NDEBUG")
    get_target_property(sources sluice_client SOURCES)
    list(FILTER sources EXCLUDE REGEX "/(connect_config|json_tree)[.]cpp$")
    add_library(sluice_asserting_client OBJECT ${sources})
    set_target_properties(sluice_asserting_client PROPERTIES CXX_EXTENSIONS OFF)
    target_include_directories(sluice_asserting_client PRIVATE ${PROJECT_SOURCE_DIR}/src)
    target_compile_options(sluice_asserting_client PRIVATE -O0 -g0 -UNDEBUG)
    target_link_libraries(sluice_asserting_client PRIVATE sluice_engine sluice_net sluice_audit)
    sluice_unite(sluice_asserting_client 0)
    sluice_add_harder_defaults(sluice_asserting_defaults)
    target_compile_options(sluice_asserting_defaults PRIVATE -UNDEBUG)
    target_link_libraries(sluice_schedules_tests PRIVATE sluice_asserting_client sluice_asserting_defaults)
endif()
gtest_discover_tests(sluice_schedules_tests
    TEST_PREFIX schedules.
    DISCOVERY_MODE PRE_TEST
    DISCOVERY_TIMEOUT 60
    PROPERTIES LABELS unit TIMEOUT ${unit_timeout})
# Only an assertion puts its function's signature into the program.
add_test(NAME schedules.has_assertions COMMAND grep -qF "turn_guard::~turn_guard()" $<TARGET_FILE:sluice_schedules_tests>)
set_tests_properties(schedules.has_assertions PROPERTIES LABELS unit TIMEOUT ${unit_timeout})
add_test(NAME soak.schedules COMMAND sluice_schedules_tests --gtest_filter=*.KeepsTheContract:*.NeverWaitsForATimer)
set_tests_properties(soak.schedules PROPERTIES
    LABELS soak TIMEOUT 3600 ENVIRONMENT SLUICE_RUNS=20000)
