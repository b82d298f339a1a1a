# `sluice probe` against the node, its own listener, and a relay that injects faults.
if(TARGET sluice_command)
    sluice_add_interop_test(probe.command TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/probe/command.py $<TARGET_FILE:sluice_command>)
    sluice_add_interop_test(soak.probe SOAK BROKER sluice TIMEOUT 3600
        COMMAND $<TARGET_FILE:sluice_command> probe "amqp://guest:guest@127.0.0.1:{port}" --sequences 10000)
    set_tests_properties(interop.soak.probe PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()
