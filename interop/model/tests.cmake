# The public client against each broker's mistakes in flow control.
sluice_need(GTest SLUICE_INTEROP libgtest-dev)
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/model/*.cpp)
sluice_add_program(interop_model NAME model FOLDER interop SOURCES ${sources}
    LIBRARIES sluice_rabbitmq GTest::gtest_main GTest::gmock)
target_include_directories(interop_model PRIVATE ${PROJECT_SOURCE_DIR}/tests)
sluice_unite(interop_model 0)
sluice_compile_quickly(interop_model)

set(model_brokers broker-j artemis activemq rabbitmq4)
set(model_fixtures BrokerJ ProtonJ ProtonJ RabbitMq4)
foreach(broker fixture IN ZIP_LISTS model_brokers model_fixtures)
    sluice_add_interop_test(model.${broker} BROKER ${broker} TIMEOUT 300
        COMMAND model --gtest_filter=AnyBroker*:${fixture}*)
endforeach()
