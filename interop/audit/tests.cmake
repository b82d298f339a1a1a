# `sluice audit` on generated captures, and its HTML report in headless Chromium.
if(TARGET sluice_command)
    foreach(name IN ITEMS captures page account causes relayed healthy_logs ci)
        sluice_add_interop_test(audit_${name} TIMEOUT 300
            COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/audit/${name}.py $<TARGET_FILE:sluice_command>)
    endforeach()
    sluice_add_interop_test(audit_recipe BROKER broker-j TIMEOUT 500
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/audit/recipe.py $<TARGET_FILE:sluice_command>)
endif()

# Frame logs. Each broker is the test's own, because it logs every frame.
if(TARGET sluice_command)
    set(logs python3 -B ${PROJECT_SOURCE_DIR}/interop/audit/logs.py $<TARGET_FILE:sluice_command> ${PROJECT_BINARY_DIR}/log-clients)
    sluice_add_interop_test(audit_logs.broker_j BROKER broker-j OWN TIMEOUT 420 COMMAND ${logs} BrokerJ Command)
    sluice_add_interop_test(audit_logs.artemis BROKER artemis OWN TIMEOUT 300 COMMAND ${logs} Artemis)
    set_tests_properties(interop.audit_logs.artemis PROPERTIES ENVIRONMENT PN_TRACE_FRM=1)
    # They build the clients in one folder.
    set_tests_properties(interop.audit_logs.broker_j interop.audit_logs.artemis PROPERTIES RESOURCE_LOCK log_clients)
endif()

# The auditor for anyone's traffic. Captures of the same runs have to give the same findings.
if(TARGET sluice_command)
    # The reproducer on an engine with the fault that this project is about.
    set(mutant flow_between_bytes_and_count)
    set(original ${PROJECT_SOURCE_DIR}/src/engine/write_queue.cpp)
    add_custom_command(OUTPUT ${mutant}.cpp
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/tests/mutants/apply.py ${mutant} ${mutant}.cpp
        DEPENDS ${original} ${PROJECT_SOURCE_DIR}/tests/mutants/${mutant}.mutant)
    get_target_property(sources sluice_engine SOURCES)
    list(REMOVE_ITEM sources ${original})
    sluice_add_program(interop_wrong_reproducer NAME wrong_reproducer FOLDER interop
        SOURCES $<TARGET_OBJECTS:interop_reproducer> ${sources} ${PROJECT_BINARY_DIR}/${mutant}.cpp
        LIBRARIES sluice_sluice)
    target_include_directories(interop_wrong_reproducer PRIVATE
        ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/src/engine)
    sluice_unite(interop_wrong_reproducer 0)
    sluice_compile_quickly(interop_wrong_reproducer)
    sluice_add_interop_test(audit_wrong_client SERIAL BROKER broker-j
        COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/audit/wrong_client.py
            --sluice $<TARGET_FILE:sluice_command> --mutant {program:wrong_reproducer} --port {port})
    foreach(language IN ITEMS c cpp python javascript go)
        sluice_add_interop_test(audit_client.${language} SOAK BROKER broker-j TIMEOUT 300
            COMMAND python3 ${PROJECT_SOURCE_DIR}/interop/audit/client.py
                --sluice $<TARGET_FILE:sluice_command> --port {port}
                --build ${PROJECT_BINARY_DIR}/clients ${language})
    endforeach()
endif()
