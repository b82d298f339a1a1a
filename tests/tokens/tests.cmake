# One program for all components, which no layer's tests may link.
if(NOT "client" IN_LIST tested_layers OR NOT TARGET sluice_node OR WIN32)
    return()
endif()
sluice_add_program(sluice_tokens_tests NAME sluice_tokens_tests FOLDER tests
    SOURCES ${CMAKE_CURRENT_LIST_DIR}/tokens_test.cpp ${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.cpp
    LIBRARIES sluice_client sluice_node sluice_channel sluice_rabbitmq sluice_azure GTest::gtest_main)
if(TARGET sluice_redis)
    target_link_libraries(sluice_tokens_tests PRIVATE sluice_redis)
    target_compile_definitions(sluice_tokens_tests PRIVATE SLUICE_TOKENS_WITH_REDIS)
endif()
target_include_directories(sluice_tokens_tests PRIVATE ${PROJECT_SOURCE_DIR}/tests)
sluice_compile_quickly(sluice_tokens_tests)
add_test(NAME tokens.EachKindOnEachComponent COMMAND sluice_tokens_tests)
set_tests_properties(tokens.EachKindOnEachComponent PROPERTIES LABELS unit-threaded TIMEOUT ${unit_timeout})
