# The client on brokers with stock settings, and under a memory limit.
sluice_need(GTest SLUICE_INTEROP libgtest-dev)
include(GoogleTest)
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/client/*.cpp)
sluice_add_program(interop_client NAME client FOLDER interop SOURCES ${sources}
    LIBRARIES sluice_node sluice_dispatch GTest::gtest_main GTest::gmock)
target_include_directories(interop_client PRIVATE ${PROJECT_SOURCE_DIR}/tests)
sluice_unite(interop_client 0)
sluice_compile_quickly(interop_client)

gtest_discover_tests(interop_client TEST_PREFIX interop.client. TEST_FILTER "Limited*"
    DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60 PROPERTIES LABELS interop TIMEOUT 120)

if(TARGET example_ten_lines AND TARGET sluice_command)
    set(client_brokers sluice artemis broker-j rabbitmq rabbitmq4)
    set(client_fixtures AnyBroker Artemis BrokerJ AnyBroker RabbitMq4)
    foreach(broker fixture IN ZIP_LISTS client_brokers client_fixtures)
        sluice_add_interop_test(client.${broker} BROKER ${broker} TIMEOUT 300
            COMMAND client --gtest_filter=AnyBroker.*:${fixture}*.*)
        set_property(TEST interop.client.${broker} APPEND PROPERTY ENVIRONMENT
            SLUICE=$<TARGET_FILE:sluice_command> BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers)
    endforeach()
endif()
