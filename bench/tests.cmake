# The benchmark driver, and a tiny run of each TCP case. Proton-C 0.40 is left to ./dev bench.
if(TARGET bench_socket_bench)
    add_library(bench_slow_sync MODULE EXCLUDE_FROM_ALL ${CMAKE_CURRENT_LIST_DIR}/support/slow_sync.cpp)
    target_compile_features(bench_slow_sync PRIVATE cxx_std_23)
    set_target_properties(bench_slow_sync PROPERTIES
        PREFIX "" OUTPUT_NAME slow_sync LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bench)
    add_dependencies(benchmarks bench_slow_sync)

    sluice_add_interop_test(bench_pages COMMAND python3 -B ${PROJECT_SOURCE_DIR}/bench/driver_test.py Publishing Tuning)
    sluice_add_interop_test(bench_driver SOAK TIMEOUT 300
        COMMAND env SLUICE_BUILD=${PROJECT_BINARY_DIR} python3 -B ${PROJECT_SOURCE_DIR}/bench/driver_test.py)
endif()

if(TARGET sluice_command)
    # An honest client is served beside each kind of flood. The figures are for longer runs by hand.
    sluice_add_interop_test(flood_cost TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/bench/flood_cost.py $<TARGET_FILE:sluice_command>
            --seconds 1 --check)
endif()
