# `sluice probe` against the node, its own listener, and a relay that injects faults.
if(TARGET sluice_command)
    sluice_add_interop_programs(probe/*.cpp)
    set(probe_tests python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/command.py
        $<TARGET_FILE:sluice_command> {program:probe_client})
    sluice_add_interop_test(probe.command TIMEOUT 300 COMMAND ${probe_tests})
    foreach(suite IN ITEMS verdicts named_address scripted_clients)
        sluice_add_interop_test(probe.${suite} TIMEOUT 300
            COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/${suite}.py $<TARGET_FILE:sluice_command>)
    endforeach()
    sluice_add_interop_test(probe.named_address.rabbitmq4 BROKER rabbitmq4 TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/named_address.py $<TARGET_FILE:sluice_command>
            "amqp://guest:guest@127.0.0.1:{port}")
    sluice_add_interop_test(probe.ci_recipe BROKER broker-j OWN TIMEOUT 600
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/ci_recipe_test.py $<TARGET_FILE:sluice_command>
            "amqp://guest:guest@127.0.0.1:{port}")
    # The race is found at once. Only the soak run limits the time, because a busy machine could miss a limit.
    set(race python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/race.py $<TARGET_FILE:sluice_command>)
    sluice_add_interop_test(probe.race TIMEOUT 400 COMMAND ${race} 4 60)
    sluice_add_interop_test(soak.probe_race SOAK TIMEOUT 600 COMMAND ${race} 20 5)
    sluice_add_interop_test(probe.scoreboard TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/scoreboard_test.py
            $<TARGET_FILE:sluice_command> {program:probe_client})
    sluice_add_interop_test(soak.probe_clients SOAK TIMEOUT 3600 COMMAND ${probe_tests})
    set_tests_properties(interop.soak.probe_clients PROPERTIES ENVIRONMENT SLUICE_RUNS=10000)
    sluice_add_interop_test(soak.probe SOAK BROKER sluice TIMEOUT 3600
        COMMAND $<TARGET_FILE:sluice_command> probe "amqp://guest:guest@127.0.0.1:{port}" --sequences 10000)
    set_tests_properties(interop.soak.probe PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()
