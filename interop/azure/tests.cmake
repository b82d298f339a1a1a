# sluice::azure against a stand-in for the service, and compared with Microsoft's Python SDK.
sluice_add_interop_programs(azure/azure_client.cpp azure/azure_locks.cpp)
# ./dev soak also runs azure.locks under the thread sanitizer.
target_sources(interop_azure_locks PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.cpp)
set(run python3 -B ${PROJECT_SOURCE_DIR}/interop/azure/run.py)
sluice_add_interop_test(azure.sdk TIMEOUT 600
    COMMAND ${run} sdk {program:azure_client} ${PROJECT_BINARY_DIR}/azure-sdk)
sluice_add_interop_test(azure.recovery TIMEOUT 300 COMMAND ${run} recovery {program:azure_client})
sluice_add_interop_test(azure.locks TIMEOUT 300 COMMAND ${run} locks {program:azure_locks})
sluice_add_interop_test(azure.renewal TIMEOUT 300 COMMAND ${run} renewal {program:azure_locks} 0.3)
sluice_add_interop_test(azure.renewal.long SOAK TIMEOUT 300 COMMAND ${run} renewal {program:azure_locks} 5)
sluice_add_interop_test(azure.tokens TIMEOUT 300 COMMAND ${run} tokens {program:azure_client} 6)
sluice_add_interop_test(azure.tokens.long SOAK TIMEOUT 300 COMMAND ${run} tokens {program:azure_client} 60)
if(TARGET sluice_command)
    sluice_add_interop_test(azure.command TIMEOUT 300 COMMAND ${run} command $<TARGET_FILE:sluice_command>)
endif()
if(TARGET example_azure)
    sluice_add_interop_test(azure.example COMMAND ${run} example $<TARGET_FILE:example_azure>)
endif()
