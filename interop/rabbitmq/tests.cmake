# sluice::rabbitmq on one node and on a cluster.
sluice_need(GTest SLUICE_INTEROP libgtest-dev)
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/rabbitmq/*.cpp)
sluice_add_program(interop_rabbitmq NAME rabbitmq FOLDER interop SOURCES ${sources}
    LIBRARIES sluice_rabbitmq GTest::gtest_main GTest::gmock)
target_include_directories(interop_rabbitmq PRIVATE ${PROJECT_SOURCE_DIR}/tests)
sluice_unite(interop_rabbitmq 0)
sluice_compile_quickly(interop_rabbitmq)

# add_rabbitmq_test(<name> <gtest filter> <environment> [option of sluice_add_interop_test...])
function(add_rabbitmq_test name filter environment)
    sluice_add_interop_test(${name} BROKER rabbitmq4 OWN ${ARGN}
        COMMAND $<TARGET_FILE:interop_rabbitmq> --gtest_filter=${filter})
    set_property(TEST interop.${name} APPEND PROPERTY ENVIRONMENT
        BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers ${environment})
endfunction()

add_rabbitmq_test(rabbitmq4.cluster "RabbitMqCluster.*:RabbitMqClusterHosts.*" RABBITMQ4_NODES=3 SERIAL TIMEOUT 600)
add_rabbitmq_test(soak.rabbitmq4.cluster "RabbitMqCluster.*" "RABBITMQ4_NODES=3;ROUNDS=3;DOWN_SECONDS=90"
    SERIAL SOAK TIMEOUT 2400)
add_rabbitmq_test(soak.rabbitmq4.tokens "*.FiveSecondTokens*" "RABBITMQ4_OAUTH=1;TOKEN_SECONDS=60" SOAK TIMEOUT 300)
add_rabbitmq_test(soak.rabbitmq4.outage "RabbitMqOutage.*" "" SOAK TIMEOUT 400)

if(TARGET sluice_command)
    add_rabbitmq_test(soak.rabbitmq4.service "RabbitMqService.*" RABBITMQ4_NODES=3 SERIAL SOAK TIMEOUT 1800)
    set_property(TEST interop.rabbitmq4.cluster interop.soak.rabbitmq4.cluster interop.soak.rabbitmq4.service
        APPEND PROPERTY ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()

if(TARGET example_rabbitmq AND TARGET sluice_command)
    add_rabbitmq_test(rabbitmq4.node "RabbitMqNode*" "RABBITMQ4_OAUTH=1;SLUICE=$<TARGET_FILE:sluice_command>"
        TIMEOUT 600)
endif()
