# The examples of channels, which start a node of their own. Other examples that are run stand in
# tests/house/tests.cmake and interop/client/tests.cmake.
foreach(name IN ITEMS select produce_consume work_queue graceful_drain load_shedding pipeline)
    if(TARGET example_channel_${name})
        add_test(NAME example.channel_${name} COMMAND example_channel_${name})
        set_tests_properties(example.channel_${name} PROPERTIES LABELS example TIMEOUT 60
            FAIL_REGULAR_EXPRESSION "detached a link")
    endif()
endforeach()
if(TARGET example_channel_produce_consume)
    set_tests_properties(example.channel_produce_consume PROPERTIES
        PASS_REGULAR_EXPRESSION "send 5 waits: the channel is full.*sent 8")
endif()
if(TARGET example_channel_select)
    set_tests_properties(example.channel_select PROPERTIES PASS_REGULAR_EXPRESSION
        "nobody has ordered yet.*order 1 is done.*order 2 is done.*order 3 is done.*closed")
endif()
if(TARGET example_channel_work_queue)
    set_tests_properties(example.channel_work_queue PROPERTIES
        PASS_REGULAR_EXPRESSION "job 1 is done: paint.*all done, 0 left")
endif()
if(TARGET example_structs)
    add_test(NAME example.structs COMMAND example_structs)
    set_tests_properties(example.structs PROPERTIES LABELS example TIMEOUT 60
        PASS_REGULAR_EXPRESSION "2 x tea.order 17 is done.order 17 is done.first comes coffee.75% are served")
endif()
if(TARGET example_logging_spdlog)
    add_test(NAME example.logging_spdlog COMMAND example_logging_spdlog)
    set_tests_properties(example.logging_spdlog PROPERTIES LABELS example TIMEOUT 60
        PASS_REGULAR_EXPRESSION "info. sluice: connection to .* is open")
endif()
if(TARGET example_recovery)
    add_test(NAME example.recovery COMMAND example_recovery)
    set_tests_properties(example.recovery PROPERTIES LABELS example TIMEOUT 60
        PASS_REGULAR_EXPRESSION "worker 7 is back")
endif()
if(TARGET example_coroutine_consumer AND TARGET sluice_command)
    add_test(NAME example.coroutine_consumer WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/compat
        COMMAND python3 -B -c "import examples, sys; examples.run_example(sys.argv[1], 'coroutine_consumer', sys.argv[2])"
            $<TARGET_FILE:example_coroutine_consumer> $<TARGET_FILE:sluice_command>)
    set_tests_properties(example.coroutine_consumer PROPERTIES LABELS example TIMEOUT 60)
endif()
if(TARGET example_libuv_loop)
    add_test(NAME example.libuv_loop COMMAND example_libuv_loop)
    set_tests_properties(example.libuv_loop PROPERTIES LABELS example TIMEOUT 60)
endif()
if(TARGET rapidcheck AND TARGET sluice_test)
    sluice_add_program(guide_property NAME property FOLDER examples
        SOURCES ${PROJECT_SOURCE_DIR}/examples/testing/property.cpp LIBRARIES sluice_test rapidcheck)
    sluice_compile_quickly(guide_property)
    add_test(NAME example.property_fails_and_shrinks COMMAND guide_property)
    set_tests_properties(example.property_fails_and_shrinks PROPERTIES LABELS example TIMEOUT 120
        ENVIRONMENT RC_PARAMS=seed=1 PASS_REGULAR_EXPRESSION "Falsifiable.*\n.10.\n")
endif()
if(TARGET rapidcheck)
    sluice_add_program(guide_flow_property NAME flow_property FOLDER examples
        SOURCES ${PROJECT_SOURCE_DIR}/examples/testing/flow_property.cpp LIBRARIES sluice_engine rapidcheck)
    add_test(NAME example.flow_property COMMAND guide_flow_property)
    set_tests_properties(example.flow_property PROPERTIES LABELS example TIMEOUT 120)
endif()
if(TARGET example_scram_login)
    add_test(NAME example.scram_login COMMAND example_scram_login)
    set_tests_properties(example.scram_login PROPERTIES LABELS example TIMEOUT 60 PASS_REGULAR_EXPRESSION "logged in")
endif()
if(TARGET GTest::gtest_main AND TARGET sluice_node)
    sluice_add_program(guide_service_test NAME service_test FOLDER examples
        SOURCES ${PROJECT_SOURCE_DIR}/examples/testing/service_test.cpp LIBRARIES sluice_node GTest::gtest_main)
    sluice_compile_quickly(guide_service_test)
    add_test(NAME example.service_test COMMAND guide_service_test)
    set_tests_properties(example.service_test PROPERTIES LABELS example TIMEOUT 60)
    add_test(NAME soak.service_test COMMAND guide_service_test --gtest_repeat=500 --gtest_brief=1)
    set_tests_properties(soak.service_test PROPERTIES LABELS soak TIMEOUT 900)
endif()
