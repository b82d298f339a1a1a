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
    LIBRARIES sluice_client sluice_dispatch sluice_node sluice_scheduler GTest::gtest_main GTest::gmock)
sluice_unite(sluice_schedules_tests 0)
sluice_compile_quickly(sluice_schedules_tests codec engine audit node)
gtest_discover_tests(sluice_schedules_tests
    TEST_PREFIX schedules.
    DISCOVERY_MODE PRE_TEST
    DISCOVERY_TIMEOUT 60
    PROPERTIES LABELS unit TIMEOUT ${unit_timeout})
# The client's assertions check each turn, so CI and the soak run the schedules in the preset `checked`.
# Only an assertion puts its function's signature into the program.
if(NOT CMAKE_BUILD_TYPE MATCHES "^Rel")
    add_test(NAME schedules.has_assertions COMMAND grep -qF "turn_guard::~turn_guard()" $<TARGET_FILE:sluice_schedules_tests>)
    set_tests_properties(schedules.has_assertions PROPERTIES LABELS unit TIMEOUT ${unit_timeout})
endif()
add_test(NAME soak.schedules COMMAND sluice_schedules_tests --gtest_filter=*.KeepsTheContract:*.NeverWaitsForATimer)
set_tests_properties(soak.schedules PROPERTIES
    LABELS soak TIMEOUT 3600 ENVIRONMENT SLUICE_RUNS=20000)
