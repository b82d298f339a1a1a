# The interruptions and the transaction tests on Broker-J with BDB, its stock store. Most other suites use Derby.
if(NOT TARGET sluice_command)
    return()
endif()

sluice_add_interop_test(soak.interruptions.broker-j-bdb SOAK BROKER broker-j TIMEOUT 2700
    COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/interruptions/run.py --agent {program:interruption_agent}
        --clients ${PROJECT_BINARY_DIR}/clients --restarts --cells .)
sluice_add_interop_test(soak.transacted.broker-j-bdb SOAK BROKER broker-j TIMEOUT 1500
    COMMAND env BROKER_SCRIPT=${PROJECT_SOURCE_DIR}/interop/brokers/broker-j/broker-j
        {program:client} --gtest_filter=Transacted.*:DispatcherPrefetch.*:TransactedSoak.*)
set_property(TEST interop.soak.interruptions.broker-j-bdb interop.soak.transacted.broker-j-bdb
    PROPERTY ENVIRONMENT BROKER_J_STORE=BDB SLUICE=$<TARGET_FILE:sluice_command>)
# It builds Proton in the same folder.
set_property(TEST interop.soak.interruptions.broker-j-bdb PROPERTY DEPENDS interop.soak.interruptions.broker-j)
