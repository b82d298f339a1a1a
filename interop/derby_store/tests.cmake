# The interruptions and the transaction tests on Broker-J with a Derby store. The other suites use BDB, its stock store.
if(NOT TARGET sluice_command)
    return()
endif()

sluice_add_interop_test(soak.interruptions.broker-j-derby SOAK BROKER broker-j TIMEOUT 2700
    COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/interruptions/run.py --agent {program:interruption_agent}
        --clients ${PROJECT_BINARY_DIR}/clients --restarts --cells .)
sluice_add_interop_test(soak.transacted.broker-j-derby SOAK BROKER broker-j TIMEOUT 1500
    COMMAND env BROKER_SCRIPT=${PROJECT_SOURCE_DIR}/interop/brokers/broker-j/broker-j
        {program:client} --gtest_filter=Transacted.*:DispatcherPrefetch.*:TransactedSoak.*)
set_property(TEST interop.soak.interruptions.broker-j-derby interop.soak.transacted.broker-j-derby
    PROPERTY ENVIRONMENT BROKER_J_STORE=DERBY SLUICE=$<TARGET_FILE:sluice_command>)
# It builds Proton in the same folder.
set_property(TEST interop.soak.interruptions.broker-j-derby PROPERTY DEPENDS interop.soak.interruptions.broker-j)
