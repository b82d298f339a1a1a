# Sluice's defaults beside Qpid JMS, on each kind of queue.
sluice_add_interop_programs(queues/queue_agent.cpp)
sluice_add_interop_test(queues.verdict COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/queues/verdict_test.py)
if(TARGET sluice_command)
    set(compare python3 -B ${PROJECT_SOURCE_DIR}/interop/queues/compare.py --agent {program:queue_agent}
        --sluice $<TARGET_FILE:sluice_command> --clients ${PROJECT_BINARY_DIR}/clients)
    sluice_add_interop_test(queues.fields BROKER sluice TIMEOUT 600 COMMAND ${compare} --fields)
    set(queue_tests interop.queues.fields)
    foreach(broker IN ITEMS broker-j artemis activemq rabbitmq4 sluice)
        sluice_add_interop_test(queues.${broker} BROKER ${broker} TIMEOUT 600 COMMAND ${compare})
        sluice_add_interop_test(soak.queues.${broker} SOAK BROKER ${broker} TIMEOUT 3600 COMMAND ${compare} --all)
        list(APPEND queue_tests interop.queues.${broker} interop.soak.queues.${broker})
    endforeach()
    # The tests that they wait for build Proton and JMS in the same folder.
    set_tests_properties(${queue_tests} PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>
        DEPENDS "interop.pairing.proton-python.start;interop.audit_client.python;interop.requests.build_jms")
endif()
