# Exact flow state on the wire: the reproducer, its negative controls, and an independent judge.
sluice_add_interop_programs(flow/*.cpp)

set(judges ${PROJECT_SOURCE_DIR}/interop/judges)
# A run ends when it has written its minimum of frames, so it needs no particular rate.
set(run_options --url "amqp://guest:guest@127.0.0.1:{port}?hostname=memory" --patience 60)
set(reproducer reproducer ${run_options})

# The case that ends other clients' sessions within a second. Around it the negative control, against the same broker:
# a client whose flow is one too low or too high is ended, and our own auditor sees both.
sluice_add_interop_test(reproducer.one_session BROKER broker-j TIMEOUT 240
    COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/flow/negative_control.py
        --port {port} --tap {program:tap} --
        {program:reproducer} ${run_options} --in-flight 100 --credit 5
        --first-id 4294967293 --runs 3 --seconds 1 --min-transfers 20000 --min-flows 2000 --expect-wrap)
sluice_add_interop_test(reproducer.separate_sessions BROKER broker-j TIMEOUT 240
    COMMAND ${reproducer} --sessions separate --runs 1 --seconds 1
        --min-transfers 20000 --min-flows 2000 --expect-wrap)
# Several threads at once on one session.
sluice_add_interop_test(reproducer.many_threads BROKER broker-j
    COMMAND ${reproducer} --senders 4 --receivers 3 --runs 1 --seconds 1
        --min-transfers 20000 --min-flows 2000 --expect-wrap)
# Deliveries of many frames. Where bodies are streamed, a flow asked for while a frame's body is being pulled has to wait
# for the end of that frame; unless one really did, the run has shown nothing.
sluice_add_interop_test(reproducer.multiframe BROKER broker-j
    COMMAND ${reproducer} --body multiframe --senders 2 --receivers 2 --runs 1 --seconds 1
        --min-transfers 20000 --min-flows 2000 --expect-wrap)
sluice_add_interop_test(reproducer.streamed BROKER broker-j
    COMMAND ${reproducer} --body streamed --grant-by-hand --extra-flows 2000 --senders 2 --receivers 2
        --runs 1 --seconds 1 --min-transfers 20000 --min-flows 2000 --expect-wrap --expect-deferred)
sluice_add_interop_test(reproducer.mixed BROKER broker-j
    COMMAND ${reproducer} --body mixed --grant-by-hand --extra-flows 2000 --senders 3 --receivers 3
        --runs 1 --seconds 1 --min-transfers 20000 --min-flows 2000 --expect-wrap --expect-deferred)

# `./dev demo race`, and its failure if either client does not behave as the demo says.
sluice_add_interop_test(demo.race BROKER broker-j TIMEOUT 400
    COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/flow/show_race_test.py {port} {program:tap} {program:reproducer})

# Ctrl-C, as in `./dev demo`: it ends with its table, and nothing is left behind.
sluice_add_interop_test(interrupt
    COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/flow/interrupt.py {program:reproducer})

# The same raw client against our own node: exact flows pass, all others are named at once with both numbers.
sluice_add_interop_test(stale_flow.node TIMEOUT 300
    COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/flow/stale_flow_node.py {program:node_host})

# A scripted peer that counts transfer frames and holds every flow against the exact value.
foreach(scenario IN ITEMS multi window echo abortrecv abortsend range wrap)
    sluice_add_interop_test(audit.${scenario}
        COMMAND python3 ${judges}/flow_audit.py 0 ${scenario} --
            {program:audited} --url "amqp://127.0.0.1:{port}" ${scenario})
endforeach()

if(TARGET sluice_command)
    # As in `./dev demo`: the reproducer against the node, and Ctrl-C.
    sluice_add_interop_test(reproducer.node
        COMMAND reproducer --patience 60 --seconds 1 --min-transfers 20000 --min-flows 2000 --expect-wrap)
    sluice_add_interop_test(interrupt.node
        COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/flow/interrupt.py {program:reproducer} sluice)
    sluice_add_interop_test(interrupt.backlog SERIAL
        COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/flow/interrupt.py {program:reproducer} sluice backlog)
    set_tests_properties(interop.interrupt.node interop.interrupt.backlog
        PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()

sluice_add_interop_test(soak.separate_sessions SOAK BROKER broker-j TIMEOUT 240
    COMMAND ${reproducer} --sessions separate --runs 3 --seconds 20
        --min-transfers 20000 --min-flows 2000 --expect-wrap)
sluice_add_interop_test(soak.one_session SOAK BROKER broker-j TIMEOUT 240
    COMMAND ${reproducer} --body mixed --grant-by-hand --extra-flows 2000 --senders 3 --receivers 3
        --runs 3 --seconds 20 --min-transfers 20000 --min-flows 2000 --expect-wrap --expect-deferred)
