# One short case for each switch for a broker that no other suite needs. `./dev mutants --switches` runs them without it.
sluice_need(GTest SLUICE_INTEROP libgtest-dev)
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/switches/*.cpp)
sluice_add_program(interop_switches NAME switches FOLDER interop SOURCES ${sources}
    LIBRARIES sluice_rabbitmq GTest::gtest_main GTest::gmock)
target_include_directories(interop_switches PRIVATE ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR}/src)
sluice_unite(interop_switches 0)
sluice_compile_quickly(interop_switches)

if(TARGET sluice_command)
    set(switch_brokers sluice rabbitmq rabbitmq4)
    set(switch_fixtures Node RabbitMq3 RabbitMq4)
    foreach(broker fixture IN ZIP_LISTS switch_brokers switch_fixtures)
        sluice_add_interop_test(switches.${broker} BROKER ${broker} TIMEOUT 300
            COMMAND switches --gtest_filter=${fixture}Switch.*)
        set_property(TEST interop.switches.${broker} APPEND PROPERTY ENVIRONMENT
            SLUICE=$<TARGET_FILE:sluice_command> BROKERS=${PROJECT_SOURCE_DIR}/interop/brokers)
    endforeach()
endif()
