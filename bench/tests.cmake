# The benchmark driver, and a tiny run of each TCP case. Proton-C 0.40 is left to ./dev bench.
if(TARGET bench_socket_bench)
    sluice_add_interop_test(bench_pages COMMAND python3 -B ${PROJECT_SOURCE_DIR}/bench/driver_test.py Publishing)
    sluice_add_interop_test(bench_driver SOAK TIMEOUT 300
        COMMAND env SLUICE_BUILD=${PROJECT_BINARY_DIR} python3 -B ${PROJECT_SOURCE_DIR}/bench/driver_test.py)
endif()

if(TARGET sluice_command)
    # An honest client is served beside each kind of flood. The figures are for longer runs by hand.
    sluice_add_interop_test(flood_cost TIMEOUT 300
        COMMAND python3 -B ${PROJECT_SOURCE_DIR}/bench/flood_cost.py $<TARGET_FILE:sluice_command>
            --seconds 1 --check)
endif()
