# The part of this folder that ./dev test runs: the programs whose calls overlap, which cover transactions and streams
# best, and the states of a discharge. Optimising them would take longer than running the sample.
sluice_need(GTest SLUICE_PROPTESTS libgtest-dev)
sluice_need(rapidcheck SLUICE_PROPTESTS librapidcheck-dev)
include(GoogleTest)
sluice_property_folders(client sources libraries)
list(FILTER sources INCLUDE REGEX "/proptests/(support/[^/]+|client/(overlap|discharge)[.]cpp)$")
sluice_add_program(sluice_client_sample NAME sluice_client_sample FOLDER proptests SOURCES ${sources}
    LIBRARIES ${libraries} rapidcheck GTest::gtest_main)
target_include_directories(sluice_client_sample PRIVATE
    ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR}/proptests ${PROJECT_SOURCE_DIR}/src)
sluice_unite(sluice_client_sample 0)
sluice_compile_quickly(sluice_client_sample codec engine audit)
add_dependencies(property_tests sluice_client_sample)
gtest_discover_tests(sluice_client_sample
    TEST_PREFIX property.
    TEST_FILTER -*RareExcuse*  # These test the checks, and not the client.
    DISCOVERY_MODE PRE_TEST
    DISCOVERY_TIMEOUT 60
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    PROPERTIES LABELS property COST 100 TIMEOUT 600 ENVIRONMENT "RC_PARAMS=seed=1")
