# The promise of the default options. Each test kills its broker once.
sluice_add_interop_programs(promise/promise_agent.cpp)
if(NOT TARGET sluice_command)
    return()
endif()

set(run python3 -B ${CMAKE_CURRENT_LIST_DIR}/promise.py --agent {program:promise_agent}
    --clients ${PROJECT_BINARY_DIR}/clients)
foreach(broker IN ITEMS broker-j artemis activemq rabbitmq rabbitmq4 sluice)
    sluice_add_interop_test(promise.${broker} BROKER ${broker} OWN TIMEOUT 600 COMMAND ${run})
    sluice_add_interop_test(soak.promise.${broker} SOAK BROKER ${broker} TIMEOUT 2400 COMMAND ${run} --cells . --soak 100)
    # The tests that they wait for build Proton and JMS in the same folder.
    set_tests_properties(interop.promise.${broker} interop.soak.promise.${broker} PROPERTIES
        ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>
        DEPENDS "interop.pairing.proton-python.start;interop.audit_client.python;interop.requests.build_jms")
endforeach()
