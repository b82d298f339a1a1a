# Each scenario uses the library before or after main(), so it needs a process of its own.
if(NOT "client" IN_LIST tested_layers OR NOT TARGET sluice_node OR WIN32)
    return()
endif()
sluice_add_program(sluice_exit_tests NAME sluice_exit_tests FOLDER tests SOURCES ${CMAKE_CURRENT_LIST_DIR}/scenarios.cpp
    LIBRARIES sluice_client sluice_node sluice_channel sluice_rabbitmq)
target_include_directories(sluice_exit_tests PRIVATE ${PROJECT_SOURCE_DIR}/tests)
sluice_compile_quickly(sluice_exit_tests)
foreach(scenario IN ITEMS AGlobalsConstructorSends AGlobalsDestructorSends TheLastAtexitHandlerSends
                          AGlobalContainerKeepsItsConnection CallsFailOnceOpenSslHasShutDown ANodesCallbackExits)
    add_test(NAME exit.${scenario} COMMAND sluice_exit_tests)
    # Without a sanitizer, these settings of glibc expose a use of freed memory.
    set_tests_properties(exit.${scenario} PROPERTIES LABELS unit TIMEOUT ${unit_timeout}
        ENVIRONMENT "SLUICE_SCENARIO=${scenario};MALLOC_PERTURB_=165;GLIBC_TUNABLES=glibc.malloc.tcache_count=0")
endforeach()
# Only with glibc's cache does a new context get the address of the one whose callback has exited.
set_tests_properties(exit.ANodesCallbackExits PROPERTIES ENVIRONMENT SLUICE_SCENARIO=ANodesCallbackExits)
# Nothing of OpenSSL's can be freed after its cleanup, nor a context whose callback has exited.
set_tests_properties(exit.CallsFailOnceOpenSslHasShutDown exit.ANodesCallbackExits PROPERTIES
    ENVIRONMENT_MODIFICATION "ASAN_OPTIONS=string_append::detect_leaks=0")
