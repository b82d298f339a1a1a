# The client on real brokers: stock settings, a memory limit, broken connections, transports and proxies.
sluice_add_interop_programs(client/programs/*.cpp)
sluice_need(GTest SLUICE_INTEROP libgtest-dev)
include(GoogleTest)
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/client/*.cpp)
sluice_add_program(interop_client NAME client FOLDER interop SOURCES ${sources}
    LIBRARIES sluice_node sluice_dispatch sluice_rabbitmq sluice_test GTest::gtest_main GTest::gmock)
target_include_directories(interop_client PRIVATE ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR}/src)
sluice_unite(interop_client 0)
sluice_compile_quickly(interop_client)

gtest_discover_tests(interop_client TEST_PREFIX interop.client. TEST_FILTER "Limited*"
    DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60 PROPERTIES LABELS interop TIMEOUT 120)

if(TARGET example_ten_lines AND TARGET sluice_command)
    set(client_brokers sluice artemis broker-j rabbitmq rabbitmq4)
    set(client_fixtures AnyBroker LargeStreams.*:Artemis BrokerJ RabbitMq3 RabbitMq4)
    foreach(broker fixture IN ZIP_LISTS client_brokers client_fixtures)
        sluice_build_for_broker(${broker} sluice_command example_ten_lines example_at_least_once example_service)
        set(own "")
        if(broker MATCHES "rabbitmq4|artemis")  # these tests raise an alarm, and empty the dead-letter queue
            set(own OWN)
        endif()
        set(omitted BrokerJSlowLine.*)
        if(broker MATCHES "rabbitmq")  # a classic queue does not count deliveries
            string(APPEND omitted :AnyBrokerCrossing.NoOrderlyEndCountsAsAFailure)
        endif()
        sluice_add_interop_test(client.${broker} BROKER ${broker} ${own} TIMEOUT 300
            COMMAND client --gtest_filter=AnyBroker*.*:${fixture}*.*-${omitted})
        set_property(TEST interop.client.${broker} APPEND PROPERTY ENVIRONMENT
            SLUICE=$<TARGET_FILE:sluice_command> BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers)
    endforeach()
endif()

if(TARGET example_ten_lines AND TARGET sluice_command)
    sluice_add_interop_test(client.activemq BROKER activemq TIMEOUT 300
        COMMAND $<TARGET_FILE:interop_client> --gtest_filter=AnyBroker*.*:LargeStreams.*:ActiveMqClassic*.*)
    sluice_build_for_broker(activemq example_activemq_classic)
    set_property(TEST interop.client.activemq APPEND PROPERTY ENVIRONMENT BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers)
    sluice_add_interop_test(soak.client.broker-j-8 SOAK BROKER broker-j OWN TIMEOUT 600
        COMMAND $<TARGET_FILE:interop_client> --gtest_filter=BrokerJEnd.*:BrokerJSubscription.*)
    set_property(TEST interop.soak.client.broker-j-8 APPEND PROPERTY ENVIRONMENT BROKER_VERSION=8.0.6)
    sluice_add_interop_test(example.artemis BROKER artemis COMMAND artemis "amqp://guest:guest@127.0.0.1:{port}")
    sluice_add_interop_test(example.broker_j BROKER broker-j
        COMMAND broker_j "amqp://guest:guest@127.0.0.1:{port}" default test.example)
    sluice_add_interop_test(example.at_least_once.broker-j BROKER broker-j
        COMMAND at_least_once "amqp://guest:guest@127.0.0.1:{port}" test.at-least-once)
endif()

# These mostly wait for their relay. Artemis limits the frames of a delivery from 2.56.
sluice_add_interop_test(large_messages.broker-j BROKER broker-j TIMEOUT 300
    COMMAND client --gtest_filter=BrokerJSlowLine.*:AnyLimitedBroker.*)
sluice_add_interop_test(soak.large_messages.activemq SOAK BROKER activemq
    COMMAND client --gtest_filter=AnyLimitedBroker.*)
sluice_add_interop_test(large_messages.artemis BROKER artemis OWN COMMAND client --gtest_filter=AnyLimitedBroker.*)
set_property(TEST interop.large_messages.artemis APPEND PROPERTY ENVIRONMENT BROKER_VERSION=2.57.0)

if(TARGET sluice_command)
    sluice_add_interop_test(client.slow_line BROKER sluice TIMEOUT 300
        COMMAND $<TARGET_FILE:interop_client> --gtest_filter=SlowLine.*)
    set_tests_properties(interop.client.slow_line PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
    # The README's first example with the peer as an argument.
    sluice_add_interop_test(example.hello BROKER sluice COMMAND hello "amqp://guest:guest@127.0.0.1:{port}" q)
    set_tests_properties(interop.example.hello PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()

if(TARGET example_service AND TARGET sluice_command)
    foreach(broker IN ITEMS artemis rabbitmq4)
        sluice_add_interop_test(example.service.${broker} BROKER ${broker}
            COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/client/service.py
                $<TARGET_FILE:example_service> $<TARGET_FILE:sluice_command> {port})
    endforeach()
endif()

# Request-reply and structs with Proton, rhea and Qpid JMS. The pairings' fixtures build the first two.
if(TARGET sluice_command)
    sluice_add_interop_test(requests.build_jms TIMEOUT 420
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/clients/build.py java ${PROJECT_BINARY_DIR}/clients/java)
    set_property(TEST interop.requests.build_jms PROPERTY FIXTURES_SETUP jms_client)
    foreach(broker IN ITEMS artemis broker-j activemq)
        sluice_add_interop_test(requests.${broker} BROKER ${broker} TIMEOUT 400
            COMMAND client --gtest_filter=With/RequestReply.*:With/Structs.*:JmsBodies.*)
        set_property(TEST interop.requests.${broker} APPEND PROPERTY FIXTURES_REQUIRED
            pairing_proton-python pairing_rhea jms_client)
        set_property(TEST interop.requests.${broker} APPEND PROPERTY ENVIRONMENT
            REQUEST_PEER=${PROJECT_SOURCE_DIR}/interop/client/request_peer.py CLIENTS=${PROJECT_BINARY_DIR}/clients)
    endforeach()
endif()

# Connections that break all the time: a proxy resets, cuts, half-closes and delays at random octets.
# By hand, as long as you like: ./dev chaos 600
sluice_add_interop_test(chaos.node TIMEOUT 180
    COMMAND chaos --seconds 3 --exactly-once --octets-max 200000 --min-messages 500 --min-cuts 20)
sluice_add_interop_test(chaos.node_in_mode_first TIMEOUT 180
    COMMAND chaos --seconds 3 --first --octets-max 200000 --min-messages 1000 --min-cuts 20)
sluice_add_interop_test(chaos.broker-j BROKER broker-j TIMEOUT 180
    COMMAND chaos --seconds 3 --port {port} --credentials guest:guest@ --octets-max 200000
        --min-messages 500 --min-cuts 20)
sluice_add_interop_test(soak.chaos.node SOAK TIMEOUT 900
    COMMAND chaos --seconds 600 --exactly-once --octets-max 200000 --min-messages 20000 --min-cuts 200)
sluice_add_interop_test(soak.chaos.broker-j SOAK BROKER broker-j TIMEOUT 600
    COMMAND chaos --seconds 300 --port {port} --credentials guest:guest@ --octets-max 200000
        --min-messages 10000 --min-cuts 100)
# The process itself is killed, in the middle of traffic, and started again.
set(restart_scripts ${PROJECT_SOURCE_DIR}/interop/brokers)
if(TARGET sluice_command)
    sluice_add_interop_test(restart.node BROKER sluice TIMEOUT 240 COMMAND client --gtest_filter=KilledBroker.*)
    set_property(TEST interop.restart.node APPEND PROPERTY ENVIRONMENT
        SLUICE=$<TARGET_FILE:sluice_command> BROKERS=${restart_scripts})
endif()
sluice_add_interop_test(restart.broker-j BROKER broker-j OWN TIMEOUT 300 COMMAND client --gtest_filter=KilledBroker.*)
# Each start begins with no messages, so creating a store would only cost time.
set_property(TEST interop.restart.broker-j APPEND PROPERTY ENVIRONMENT BROKER_J_TUNED=1 BROKERS=${restart_scripts})

# TLS, WebSocket and logging in: each scheme, passwords and client certificates (SASL EXTERNAL), and what is said to those
# who may not; at our node also a certificate that changes, and the auditor in between.
if(TARGET sluice_command)
    set(transports python3 -B ${PROJECT_SOURCE_DIR}/interop/client/transports.py $<TARGET_FILE:sluice_command>)
    sluice_add_interop_test(transports.node TIMEOUT 300 COMMAND ${transports} node)
    sluice_add_interop_test(transports.broker-j BROKER broker-j TIMEOUT 300
        COMMAND ${transports} broker-j {port} {tls_port} {external_port} {dir})
    sluice_add_interop_test(transports.artemis BROKER artemis TIMEOUT 300
        COMMAND ${transports} artemis {port} {tls_port} {external_port} {dir})
    sluice_add_interop_test(oauth2.broker-j BROKER broker-j TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/client/oauth2.py $<TARGET_FILE:sluice_command>)
    foreach(broker IN ITEMS broker-j artemis)
        sluice_add_interop_test(context_login.${broker} BROKER ${broker}
            COMMAND context_login amqps://127.0.0.1:{external_port} {dir})
    endforeach()
    # SCRAM, judged by two brokers.
    sluice_add_interop_test(scram.broker-j BROKER broker-j
        COMMAND ${PROJECT_SOURCE_DIR}/interop/client/scram $<TARGET_FILE:sluice_command> {port} SCRAM-SHA-1 SCRAM-SHA-256)
    sluice_add_interop_test(scram.artemis BROKER artemis
        COMMAND ${PROJECT_SOURCE_DIR}/interop/client/scram $<TARGET_FILE:sluice_command> {port} SCRAM-SHA-256 SCRAM-SHA-512)
endif()

# The dispatcher: what a rollback gives back comes again in its order; work in transactions.
if(TARGET sluice_command)
    foreach(broker IN ITEMS sluice broker-j artemis activemq)
        set(filter Transacted.*:DispatcherPrefetch.*:LargestValues.*)
        if(NOT broker STREQUAL "activemq")
            string(APPEND filter :RollbackOrder.*)
        endif()
        sluice_add_interop_test(transacted.${broker} BROKER ${broker} TIMEOUT 300
            COMMAND client --gtest_filter=${filter})
    endforeach()
    foreach(broker IN ITEMS sluice broker-j)
        sluice_add_interop_test(late_drain_answer.${broker} BROKER ${broker} TIMEOUT 300
            COMMAND client --gtest_filter=LateDrainAnswer.*)
    endforeach()
    sluice_add_interop_test(late_drain_answer.artemis BROKER artemis TIMEOUT 300
        COMMAND client --gtest_filter=LateDrainAnswer.LetsARollbackFinish)
    set_property(TEST interop.transacted.sluice interop.late_drain_answer.sluice
        APPEND PROPERTY ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()
sluice_add_interop_test(dispatcher_prefetch.rabbitmq4 BROKER rabbitmq4 COMMAND client --gtest_filter=DispatcherPrefetch.*)
foreach(broker IN ITEMS broker-j artemis)
    sluice_add_interop_test(soak.transacted.${broker} SOAK BROKER ${broker} OWN TIMEOUT 1200
        COMMAND env BROKER_SCRIPT=${restart_scripts}/${broker}/${broker}
            $<TARGET_FILE:interop_client> --gtest_filter=TransactedSoak.*)
endforeach()

# Connections through tinyproxy, and settings from connect.json.
if(TARGET sluice_command AND TARGET example_connecting)
    sluice_add_interop_test(connecting TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/client/connecting.py
            $<TARGET_FILE:sluice_command> $<TARGET_FILE:example_connecting>)
endif()
