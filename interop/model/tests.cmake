# The public client against each broker: its known mistakes in flow control, and random sequences of calls.
sluice_need(GTest SLUICE_INTEROP libgtest-dev)
sluice_need(rapidcheck SLUICE_INTEROP librapidcheck-dev)
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/model/*.cpp)
sluice_add_program(interop_model NAME model FOLDER interop SOURCES ${sources}
    LIBRARIES sluice_rabbitmq rapidcheck GTest::gtest_main GTest::gmock)
target_include_directories(interop_model PRIVATE ${PROJECT_SOURCE_DIR}/tests)
sluice_unite(interop_model 0)
sluice_compile_quickly(interop_model)

if(TARGET sluice_command)
    set(model_brokers sluice broker-j artemis activemq rabbitmq4)
    set(model_fixtures AnyBroker BrokerJ ProtonJ ProtonJ RabbitMq4)
    foreach(broker fixture IN ZIP_LISTS model_brokers model_fixtures)
        set(filter AnyBroker*:${fixture}Flow.*:${fixture}Ending.*:${fixture}Consumer.*:${fixture}Model.*)
        if(broker STREQUAL "activemq")  # its senders detach instead of aborting
            string(APPEND filter -ProtonJFlow.*OutlastsAnAbortedStream)
        endif()
        sluice_add_interop_test(model.${broker} BROKER ${broker} TIMEOUT 300 COMMAND model --gtest_filter=${filter})
        set_property(TEST interop.model.${broker} APPEND PROPERTY ENVIRONMENT
            SLUICE=$<TARGET_FILE:sluice_command> "RC_PARAMS=seed=1 max_success=20 max_size=30 noshrink=1")

        sluice_add_interop_test(soak.model.${broker} SOAK BROKER ${broker} TIMEOUT 3600
            COMMAND model --gtest_filter=AnyBrokerModel.*:${fixture}Model.*)
        # Appended, because ./dev soak puts its seed into RC_PARAMS.
        set_tests_properties(interop.soak.model.${broker} PROPERTIES
            ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>
            ENVIRONMENT_MODIFICATION "RC_PARAMS=string_append: max_success=1000 max_size=30")
    endforeach()

    foreach(broker IN ITEMS sluice broker-j artemis)
        sluice_add_interop_test(model.overlap.${broker} BROKER ${broker} TIMEOUT 300
            COMMAND model --gtest_filter=Overlapping*)
        sluice_add_interop_test(soak.overlap.${broker} SOAK BROKER ${broker} TIMEOUT 3600
            COMMAND model --gtest_filter=OverlappingCalls.*)
        set_property(TEST interop.model.overlap.${broker} interop.soak.overlap.${broker} APPEND PROPERTY ENVIRONMENT
            SLUICE=$<TARGET_FILE:sluice_command>)
        set_property(TEST interop.soak.overlap.${broker} APPEND PROPERTY ENVIRONMENT SLUICE_RUNS=1000)
    endforeach()
endif()
sluice_add_interop_test(soak.overlap.excuses SOAK BROKER broker-j TIMEOUT 1800
    COMMAND model --gtest_filter=BrokerJExcuses.*)
sluice_add_interop_test(model.overlap_workarounds BROKER artemis COMMAND model --gtest_filter=ArtemisOverlap.*)
sluice_add_interop_test(model.busy_drain BROKER artemis TIMEOUT 300 COMMAND model --gtest_filter=ArtemisDrain.*)
sluice_add_interop_test(model.commits.broker-j BROKER broker-j TIMEOUT 300 COMMAND model --gtest_filter=BrokerJCommits.*)
sluice_add_interop_test(model.commits.activemq BROKER activemq TIMEOUT 300 COMMAND model --gtest_filter=ClassicCommits.*)

# RabbitMQ 3 fails the random calls, because it can crash when a receiver ends; see docs/reference/interop.md.
# It also has no temporary queues, which the two tests of responders need.
sluice_add_interop_test(soak.model.rabbitmq SOAK BROKER rabbitmq OWN TIMEOUT 900
    COMMAND model --gtest_filter=AnyBroker*-AnyBrokerModel.*:*.AResponderOutlivesACaller*:*.OneOfTwoRespondersServes*)
set_property(TEST interop.soak.model.rabbitmq APPEND PROPERTY ENVIRONMENT BROKER_VERSION=3.13.7)

# These brokers have a store that outlasts a restart.
sluice_add_interop_test(model.restart BROKER broker-j OWN TIMEOUT 300 COMMAND model --gtest_filter=RestartModel.*)
set_property(TEST interop.model.restart APPEND PROPERTY ENVIRONMENT
    BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers "RC_PARAMS=seed=1 max_success=1 noshrink=1")
foreach(broker IN ITEMS broker-j activemq artemis rabbitmq4)
    sluice_add_interop_test(soak.outages.${broker} SOAK BROKER ${broker} TIMEOUT 1800
        COMMAND model --gtest_filter=RestartModel.*:AnyBrokerConsumer.*)
    set_tests_properties(interop.soak.outages.${broker} PROPERTIES
        ENVIRONMENT "BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers;ORDERS=10000;OUTAGE_SECONDS=60"
        ENVIRONMENT_MODIFICATION "RC_PARAMS=string_append: max_success=10 noshrink=1")
endforeach()

sluice_add_interop_test(soak.forwarder SOAK BROKER rabbitmq4 TIMEOUT 1200
    COMMAND model --gtest_filter=RabbitMq4Forwarder.*)
set_property(TEST interop.soak.forwarder APPEND PROPERTY ENVIRONMENT
    BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers FORWARD_SECONDS=600)

if(TARGET example_service)
    foreach(broker IN ITEMS broker-j artemis rabbitmq4)
        sluice_add_interop_test(soak.service.${broker} SOAK BROKER ${broker} TIMEOUT 1200
            COMMAND model --gtest_filter=ServiceDeploy.*:ServiceLimit.*)
        set_property(TEST interop.soak.service.${broker} APPEND PROPERTY ENVIRONMENT
            SERVICE=$<TARGET_FILE:example_service>)
    endforeach()
endif()
