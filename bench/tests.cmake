# The benchmark driver, and a tiny run of each TCP case. Proton-C 0.40 is left to ./dev bench.
if(TARGET bench_socket_bench)
    sluice_add_interop_test(bench_driver TIMEOUT 300
        COMMAND env SLUICE_BUILD=${PROJECT_BINARY_DIR} python3 -B ${PROJECT_SOURCE_DIR}/bench/driver_test.py)
endif()
