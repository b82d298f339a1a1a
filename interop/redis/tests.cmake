# Channels on Redis Cluster and Sentinel, through the sluice command.
foreach(scenario IN ITEMS command cluster sentinel)
    if(NOT TARGET sluice_redis OR NOT TARGET sluice_command)
        sluice_skip_test(interop.redis.${scenario} interop "SLUICE_REDIS and SLUICE_TOOLS")
        continue()
    endif()
    set(run python3 -B ${PROJECT_SOURCE_DIR}/interop/redis/channels.py $<TARGET_FILE:sluice_command> ${scenario})
    sluice_add_interop_test(redis.${scenario} TIMEOUT 300 COMMAND ${run} 2000)
    if(NOT scenario STREQUAL "command")
        sluice_add_interop_test(redis.${scenario}.long SOAK TIMEOUT 1200 COMMAND ${run} 100000)
    endif()
endforeach()

# The command and the work queue example behave alike on both back ends.
foreach(backend IN ITEMS node cluster)
    if(TARGET sluice_redis AND TARGET sluice_command AND TARGET example_channel_work_queue)
        sluice_add_interop_test(work_queue.${backend} TIMEOUT 300
            COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/redis/work_queue.py
                $<TARGET_FILE:sluice_command> $<TARGET_FILE:example_channel_work_queue> ${backend})
    endif()
endforeach()

# The unit tests use Debian's Redis 7.0. These run them again on current servers.
# The second instance of a channel test, "/1", is the one on Redis.
foreach(server IN ITEMS redis valkey)
    foreach(layer IN ITEMS redis channel)
        if(TARGET sluice_redis_tests AND TARGET sluice_${layer}_tests)
            sluice_add_interop_test(${server}.current.${layer} TIMEOUT 400
                COMMAND ${PROJECT_SOURCE_DIR}/interop/redis/with-server ${server}
                    $<TARGET_FILE:sluice_${layer}_tests> --gtest_brief=1 --gtest_filter=Redis.*:*/1)
            set_tests_properties(interop.${server}.current.${layer} PROPERTIES WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
                FAIL_REGULAR_EXPRESSION "  SKIPPED ")  # they have their server, so none has a reason to skip
        endif()
    endforeach()
endforeach()

# A broker is neither back end. RabbitMQ would create a queue for the links of a channel.
if(TARGET sluice_command)
    sluice_add_interop_test(rabbitmq4.no_channels BROKER rabbitmq4
        COMMAND sh -c "\"$0\" channel send c \"$1\" --capacity 2 --body x 2>&1 | grep 'this peer has no channels'"
            $<TARGET_FILE:sluice_command> amqp://guest:guest@127.0.0.1:{port})
endif()
