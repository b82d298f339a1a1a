# The `sluice` command loses no message and drops no protection, on the embedded broker and on real ones.
if(TARGET sluice_command)
    sluice_add_interop_test(cli.everyday TIMEOUT 600
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/cli/everyday.py $<TARGET_FILE:sluice_command>)
    sluice_add_interop_test(cli.endings TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/cli/endings.py $<TARGET_FILE:sluice_command>)
    set(cli_safety python3 -B ${PROJECT_SOURCE_DIR}/interop/cli/safety.py $<TARGET_FILE:sluice_command>)
    sluice_add_interop_test(cli.safety TIMEOUT 900 COMMAND ${cli_safety} Embedded)
    sluice_add_interop_test(cli.rabbitmq4 BROKER rabbitmq4 OWN TIMEOUT 300 COMMAND ${cli_safety} RabbitMQ4)
    sluice_add_interop_test(cli.rabbitmq3 BROKER rabbitmq COMMAND ${cli_safety} RabbitMQ3)
    sluice_add_interop_test(cli.artemis BROKER artemis TIMEOUT 300 COMMAND ${cli_safety} StockArtemis)
    sluice_add_interop_test(cli.activemq BROKER activemq OWN TIMEOUT 600 COMMAND ${cli_safety} ActiveMQ)
    sluice_add_interop_test(cli.broker-j BROKER broker-j TIMEOUT 600 COMMAND ${cli_safety} BrokerJ)
    foreach(broker IN ITEMS artemis broker-j)
        sluice_add_interop_test(cli.restart.${broker} BROKER ${broker} OWN TIMEOUT 300 COMMAND ${cli_safety} Restart)
    endforeach()
    set(cli_busy python3 -B ${PROJECT_SOURCE_DIR}/interop/cli/busy.py $<TARGET_FILE:sluice_command>)
    sluice_add_interop_test(cli.busy.artemis BROKER artemis TIMEOUT 400 COMMAND ${cli_busy} Artemis)
    sluice_add_interop_test(cli.busy.broker-j BROKER broker-j TIMEOUT 400 COMMAND ${cli_busy} BrokerJ)
    sluice_add_interop_test(soak.cli.move SOAK BROKER rabbitmq4 TIMEOUT 900
        COMMAND env RABBITMQ_PORT={port} ${PROJECT_SOURCE_DIR}/interop/with-broker artemis --
            python3 -B ${PROJECT_SOURCE_DIR}/interop/cli/moving.py $<TARGET_FILE:sluice_command>)
endif()
