# Tests, examples, benchmarks and fuzz targets: one folder each, and a file that is there is built
# (see sluice_add_layer for why). Every ctest test has one of the labels unit, property, fuzz,
# example, interop, house, compat, install, soak.
# The unit tests of layers that have threads are `unit-threaded`, which
# a filter finds by either half; two labels in a list do not survive gtest_discover_tests.
include_guard(GLOBAL)

# Qpid Proton-C, another implementation, is a judge in tests and the yardstick in benchmarks.
find_package(Proton)

# gold comes with the usual linker and takes a fraction of its time. With ASan it takes twice as long, so lld links there.
include(CheckLinkerFlag)
if(NOT "${CMAKE_CXX_FLAGS} ${CMAKE_EXE_LINKER_FLAGS}" MATCHES "-fuse-ld" AND NOT CMAKE_LINKER_TYPE AND NOT WIN32)
    if(NOT "${CMAKE_CXX_FLAGS} ${CMAKE_EXE_LINKER_FLAGS}" MATCHES "-fsanitize=address")
        check_linker_flag(CXX -fuse-ld=gold SLUICE_HAS_GOLD)
    elseif(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
        check_linker_flag(CXX -fuse-ld=lld SLUICE_HAS_LLD)
    endif()
endif()

# The compiler of the tests that compile. They have just installed their headers, which ccache would take for unfinished.
set(cached_compiler ${CMAKE_CXX_COMPILER})
if(SLUICE_CCACHE AND CMAKE_HOST_UNIX)
    set(cached_compiler ${PROJECT_BINARY_DIR}/cached-c++)
    file(GENERATE OUTPUT ${cached_compiler} CONTENT "#!/bin/sh
export CCACHE_SLOPPINESS=locale,pch_defines,time_macros,include_file_ctime,include_file_mtime
exec '${SLUICE_CCACHE}' '${CMAKE_CXX_COMPILER}' \"$@\"\n" FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE)
endif()

# A target whose precompiled headers unoptimised programs can reuse.
function(sluice_add_precompiled target)
    file(CONFIGURE OUTPUT precompiled.cpp CONTENT "")
    add_library(${target} OBJECT EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/precompiled.cpp)
    set_target_properties(${target} PROPERTIES CXX_EXTENSIONS OFF)
    target_compile_options(${target} PRIVATE -O0)
    target_link_libraries(${target} PRIVATE Boost::headers)
    sluice_set_warnings(${target})
    sluice_precompile(${target} ${ARGN})
    # Clang's precompiled header names its sources by absolute path, so ccache must not hand it to another checkout.
    if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
        set_target_properties(${target} PROPERTIES CXX_COMPILER_LAUNCHER "")
    endif()
endfunction()

# Reading Asio is two thirds of the compile time of an example. These are only other people's headers, so that no change
# of ours makes them stale, and g++'s result is valid in another folder, where ccache serves it.
if(SLUICE_UNITY AND SLUICE_HAS_NETWORK AND NOT CMAKE_POSITION_INDEPENDENT_CODE
   AND (CMAKE_CXX_COMPILER_ID STREQUAL "GNU" OR CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND NOT CMAKE_CROSSCOMPILING))
    sluice_add_precompiled(sluice_precompiled
        <algorithm> <deque> <iostream> <map> <random> <set> <span> <utility> <variant>
        <boost/asio/dispatch.hpp> <boost/asio/ip/tcp.hpp> <boost/asio/strand.hpp> <boost/asio/use_future.hpp>)
endif()

# The first ids and the auditing that the test programs choose. Examples and benchmarks keep the library's.
function(sluice_add_harder_defaults target)
    add_library(${target} OBJECT EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/tests/support/harder_defaults.cpp)
    target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/src)
    target_link_libraries(${target} PRIVATE sluice_codec)
endfunction()
sluice_add_harder_defaults(sluice_harder_defaults)

# A program of our own: warnings, C++23, and the folder of its kind as the place of the file.
function(sluice_add_program target)
    cmake_parse_arguments(PARSE_ARGV 1 program "" "NAME;FOLDER" "SOURCES;LIBRARIES")
    add_executable(${target} ${program_SOURCES})
    set_target_properties(${target} PROPERTIES
        CXX_EXTENSIONS OFF
        OUTPUT_NAME ${program_NAME}
        RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/${program_FOLDER})
    target_link_libraries(${target} PRIVATE ${program_LIBRARIES})
    if(TARGET sluice_relay AND NOT target MATCHES "^(example|fuzz|sluice_(codec|engine|audit))_")
        target_link_libraries(${target} PRIVATE sluice_relay)
    endif()
    if(target MATCHES "^(sluice|interop)_")
        target_link_libraries(${target} PRIVATE sluice_harder_defaults)
    endif()
    target_link_options(${target} PRIVATE
        $<$<BOOL:${SLUICE_HAS_GOLD}>:-fuse-ld=gold> $<$<BOOL:${SLUICE_HAS_LLD}>:-fuse-ld=lld>)
    sluice_set_warnings(${target})
endfunction()

# For code that runs once: optimising it takes longer than running it. The library under it is as its preset says.
function(sluice_compile_quickly target)
    target_compile_options(${target} PRIVATE -O0)
    if(TARGET sluice_precompiled_rigs AND target MATCHES "^sluice_(client|dispatch)_tests$")
        target_precompile_headers(${target} REUSE_FROM sluice_precompiled_rigs)
    elseif(TARGET sluice_precompiled AND NOT target MATCHES "codec|engine|audit_|wrong")  # these know no Asio
        target_precompile_headers(${target} REUSE_FROM sluice_precompiled)
    endif()
    # Of a template that both have, the linker takes the first: it has to be the optimised one of these layers.
    if(WIN32 OR APPLE)
        return()
    endif()
    set(linked_first ${ARGN})
    if(SLUICE_REACH STREQUAL "client" AND NOT "client" IN_LIST linked_first)
        list(APPEND linked_first client)  # A test's own copy of an inline function counts nothing.
    endif()
    list(REMOVE_DUPLICATES linked_first)
    foreach(layer IN LISTS linked_first)
        target_link_options(${target} PRIVATE
            "SHELL:-Wl,--whole-archive $<TARGET_FILE:sluice_${layer}> -Wl,--no-whole-archive")
    endforeach()
endfunction()

# With a sanitizer's instrumentation, optimising Asio takes a minute a layer and saves the tests seconds. The client is
# the exception under ASan, where the simulations and the endurance tests spend minutes in it.
set(optimised_client "")
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=" AND CMAKE_BUILD_TYPE STREQUAL "Debug")
    if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=address")
        set(optimised_client client)
    endif()
    foreach(name IN ITEMS net client channel redis test tools command rabbitmq azure relay)
        if(TARGET sluice_${name} AND NOT name IN_LIST optimised_client)
            target_compile_options(sluice_${name} PRIVATE -O0)
        endif()
    endforeach()
    if(TARGET sluice_command)  # only ./dev soak runs it under a sanitizer
        set_target_properties(sluice_command PROPERTIES EXCLUDE_FROM_ALL ON)
    endif()
endif()

# Most of the run time of the tests is in these layers, which are cheap to optimise.
if(SLUICE_EDITING)
    foreach(name IN ITEMS codec engine audit)
        target_compile_options(sluice_${name} PRIVATE -O1)
    endforeach()
endif()

# For ./dev reach: counts the branch outcomes of one layer, without those of its assertions. With relocated counters, a
# process counts straight into its profile, so a forked one that ends with _exit() loses nothing.
if(SLUICE_REACH)
    target_compile_options(sluice_${SLUICE_REACH} PRIVATE -DNDEBUG -fprofile-instr-generate -fcoverage-mapping
        "SHELL:-mllvm -runtime-counter-relocation" $<$<NOT:$<STREQUAL:${SLUICE_REACH},engine>>:-fprofile-update=atomic>)
    target_link_options(sluice_${SLUICE_REACH} INTERFACE -fprofile-instr-generate)
endif()

# Optimising CLI11 and Beast takes minutes, for code that parses arguments and serves metrics. A build with tests
# leaves that out. The code that handles messages stays optimised, and is linked first so that its templates are used.
if(SLUICE_TESTS AND TARGET sluice_command AND NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
    sluice_compile_quickly(sluice_command codec engine audit client net node channel tools)
    set_source_files_properties(
        ${PROJECT_SOURCE_DIR}/tools/node/http_metrics.cpp ${PROJECT_SOURCE_DIR}/tools/common/peer_options.cpp
        PROPERTIES COMPILE_OPTIONS -O0)
endif()

# For ./dev mutants --switches. Other builds do not read SLUICE_WITHOUT_SWITCH.
if(SLUICE_TESTS AND SLUICE_INTEROP AND CMAKE_BUILD_TYPE STREQUAL "Debug")
    set_source_files_properties(${PROJECT_SOURCE_DIR}/src/client/state/peer_profile.cpp
        PROPERTIES COMPILE_DEFINITIONS SLUICE_SWITCH_TRIALS)
endif()

# Links Proton when it is there and says so by SLUICE_HAVE_PROTON.
function(sluice_link_proton target)
    if(TARGET Proton::core)
        target_link_libraries(${target} PRIVATE Proton::core)
        target_compile_definitions(${target} PRIVATE SLUICE_HAVE_PROTON=1)
    endif()
endfunction()

# Registers a test that is reported as skipped because `requirement` is missing.
function(sluice_skip_test name label requirement)
    add_test(NAME ${name} COMMAND ${CMAKE_COMMAND} -E echo "skipped: requires ${requirement}")
    set_tests_properties(${name} PROPERTIES LABELS ${label} SKIP_REGULAR_EXPRESSION "skipped")
endfunction()

# Removes from the list `variable` each file that has tests, none of which matches SLUICE_TEST_NAME.
function(sluice_select_tests variable)
    if(NOT SLUICE_TEST_NAME)
        return()
    endif()
    set(definition "\n(TEST|TYPED_TEST|RC_GTEST)[A-Z_]*\\([ \n]*([A-Za-z0-9]+),[ \n]*([A-Za-z0-9]+)")
    foreach(source IN LISTS ${variable})
        file(READ ${source} text)
        string(REGEX MATCHALL "${definition}" tests "${text}")
        list(TRANSFORM tests REPLACE "${definition}" "\\2.\\3" OUTPUT_VARIABLE wanted)
        list(FILTER wanted INCLUDE REGEX "${SLUICE_TEST_NAME}")
        if(tests AND NOT wanted)
            list(REMOVE_ITEM ${variable} ${source})
        endif()
    endforeach()
    return(PROPAGATE ${variable})
endfunction()

# ---- unit tests: tests/<layer>/**_test.cpp ------------------------------------------------------

set(threaded_layers net client dispatch node channel redis test rabbitmq azure)
get_property(layers GLOBAL PROPERTY SLUICE_LAYERS)
# It wraps malloc, which must not be inlined into a test.
set(heap_counter ${PROJECT_SOURCE_DIR}/tests/support/heap.cpp)
set_source_files_properties(${heap_counter} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
set(unit_timeout 300)  # the endurance tests take most of a minute under a sanitizer
if(CMAKE_CROSSCOMPILING_EMULATOR)  # under Wine, each wake-up of a thread is a call to its server
    set(unit_timeout 600)
endif()
# Each unit repeats the same templates. Two compilers fit into 8 GB, and MinGW limits the size of an object file.
if(MINGW)
    set(test_files_max 16)
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    set(test_files_max 38)
else()
    set(test_files_max 56)
endif()
set(tested_layers "")
if(SLUICE_TESTS)
    set(candidates ${layers})
    if(TARGET sluice_tools)
        list(APPEND candidates tools)
    endif()
    foreach(layer IN LISTS candidates)
        file(GLOB_RECURSE sources CONFIGURE_DEPENDS
            ${PROJECT_SOURCE_DIR}/tests/${layer}/*_test.cpp)
        if(sources AND (NOT SLUICE_TEST_LAYERS OR layer IN_LIST SLUICE_TEST_LAYERS))
            list(APPEND tested_layers ${layer})
        endif()
    endforeach()
endif()
if(tested_layers)
    sluice_need(GTest SLUICE_TESTS libgtest-dev)
    include(GoogleTest)
    # Under Wine, GoogleTest takes the path for CMake's list of tests as relative and writes into the source folder.
    if(WIN32 AND CMAKE_CROSSCOMPILING)
        set(discovery_options DISCOVERY_EXTRA_ARGS --gtest_output=)
    endif()
    # Clang also keeps the templates that the fixtures instantiate.
    if(TARGET sluice_precompiled AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
        sluice_add_precompiled(sluice_precompiled_rigs
            tests/support/node_rig.hpp tests/support/recovery_rig.hpp <gmock/gmock.h>)
        target_include_directories(sluice_precompiled_rigs PRIVATE ${PROJECT_SOURCE_DIR}/tests)
        target_link_libraries(sluice_precompiled_rigs PRIVATE sluice_node GTest::gmock)
    endif()
endif()
foreach(layer IN LISTS tested_layers)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tests/${layer}/*.cpp)
    list(APPEND sources ${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.cpp ${heap_counter})
    if(WIN32)  # these need fork, resource limits or a POSIX shell
        list(FILTER sources EXCLUDE REGEX "/(channel/processes|tools/http_metrics|net/tls_files)_test.cpp$")
    endif()
    if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=thread")  # these run on one thread, or talk to the node only by socket
        list(FILTER sources EXCLUDE REGEX "/node/(session_rules|channel_hub|selector|sasl)_test.cpp$")
    endif()
    sluice_select_tests(sources)
    set(target sluice_${layer}_tests)
    sluice_add_program(${target} NAME ${target} FOLDER tests SOURCES ${sources}
        LIBRARIES sluice_${layer} GTest::gtest_main GTest::gmock)
    if(TARGET sluice_audit)
        target_link_libraries(${target} PRIVATE sluice_audit)  # an oracle for whoever wants one
    endif()
    if(layer MATCHES "^(client|dispatch|channel)$" AND TARGET sluice_node)
        target_link_libraries(${target} PRIVATE sluice_node)  # the peer
    endif()
    if(layer MATCHES "^(client|dispatch|node|channel|rabbitmq|azure)$")
        target_link_libraries(${target} PRIVATE sluice_test)  # under the scripted peer
    endif()
    target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
    target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/src)  # private parts are tested too
    sluice_link_proton(${target})
    if(WIN32)
        target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/windows)
        target_link_libraries(${target} PRIVATE ws2_32)
    endif()
    if(MINGW)
        target_link_options(${target} PRIVATE LINKER:--wrap=malloc)  # for the heap counter
    endif()
    sluice_unite(${target} ${test_files_max})
    if(layer STREQUAL "tools")
        sluice_compile_quickly(${target})
    elseif(layer MATCHES "^(codec|engine|audit|net)$")
        sluice_compile_quickly(${target} codec ${layer})
    else()
        sluice_compile_quickly(${target} codec engine audit ${optimised_client} ${layer})
    endif()
    set(labels unit)
    if(layer IN_LIST threaded_layers)
        set(labels unit-threaded)
    endif()
    # Under a sanitizer, starting the program takes longer than most tests, so each suite shares a process.
    if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=" AND CMAKE_BUILD_TYPE STREQUAL "Debug" AND CMAKE_HOST_UNIX)
        file(GENERATE OUTPUT ${target}_suites.cmake CONTENT "
include([[${PROJECT_SOURCE_DIR}/cmake/SluiceSuites.cmake]])
sluice_add_suites([[$<TARGET_FILE:${target}>]] ${layer}.
    WORKING_DIRECTORY [[${PROJECT_SOURCE_DIR}]] LABELS ${labels} TIMEOUT 1200)\n")
        set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${PROJECT_BINARY_DIR}/${target}_suites.cmake)
        continue()
    endif()
    # Found before the run and not after the link: a test program that cannot start fails its tests,
    # not the build of all others. Tests run in the source folder, so that one which holds a file of
    # the project against the code needs no absolute path, which would defeat ccache.
    gtest_discover_tests(${target}
        TEST_PREFIX ${layer}.
        ${discovery_options}
        DISCOVERY_MODE PRE_TEST
        DISCOVERY_TIMEOUT 60
        WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
        PROPERTIES LABELS ${labels} TIMEOUT ${unit_timeout})
endforeach()

# These spend their time in a model.
set_source_files_properties(
    ${PROJECT_SOURCE_DIR}/tests/dispatch/interleavings_test.cpp ${PROJECT_SOURCE_DIR}/tests/dispatch/outages_test.cpp
    PROPERTIES COMPILE_OPTIONS -O1 SKIP_PRECOMPILE_HEADERS ON)

# ---- property tests: proptests/**.cpp -----------------------------------------------------------

if(SLUICE_PROPTESTS AND layers)
    add_custom_target(property_tests)
    if(NOT SLUICE_PROPTEST_FOLDER OR "forms" IN_LIST SLUICE_PROPTEST_FOLDER)
        include(${PROJECT_SOURCE_DIR}/proptests/forms/tests.cmake)
    endif()
    include(${PROJECT_SOURCE_DIR}/proptests/folders.cmake)
    set(folders ${SLUICE_PROPTEST_FOLDER})
    if("client-sample" IN_LIST folders)
        list(REMOVE_ITEM folders client-sample)
        include(${PROJECT_SOURCE_DIR}/proptests/client/sample.cmake)
    endif()
    sluice_property_folders("${folders}" sources libraries)
    sluice_select_tests(sources)
    if(sources)
        sluice_need(GTest SLUICE_PROPTESTS libgtest-dev)
        sluice_need(rapidcheck SLUICE_PROPTESTS librapidcheck-dev)
        # Its headers use std::aligned_storage, which C++23 deprecates. Clang reports that in our code.
        target_compile_options(rapidcheck INTERFACE $<$<CXX_COMPILER_ID:Clang>:-Wno-deprecated-declarations>)
        include(GoogleTest)
        sluice_add_program(sluice_proptests NAME sluice_proptests FOLDER proptests
            SOURCES ${sources} ${heap_counter}
            LIBRARIES ${libraries} rapidcheck rapidcheck_gtest GTest::gtest_main GTest::gmock)
        target_include_directories(sluice_proptests PRIVATE
            ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR}/proptests ${PROJECT_SOURCE_DIR}/src)
        sluice_link_proton(sluice_proptests)
        if(TARGET sluice_redis AND "sluice_channel" IN_LIST libraries)
            target_link_libraries(sluice_proptests PRIVATE sluice_redis)
            target_compile_definitions(sluice_proptests PRIVATE SLUICE_HAVE_REDIS=1)
        endif()
        add_dependencies(property_tests sluice_proptests)
        if(SLUICE_PROPTEST_FOLDER)
            sluice_unite(sluice_proptests 0)
        else()
            sluice_unite(sluice_proptests 12)
        endif()
        gtest_discover_tests(sluice_proptests
            TEST_PREFIX property.
            DISCOVERY_MODE PRE_TEST
            DISCOVERY_TIMEOUT 60
            WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
            PROPERTIES LABELS property COST 100 TIMEOUT 600 ENVIRONMENT "RC_PARAMS=seed=1")
        # The engine's properties have their whole counts in ./dev test too.
        if(CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT "engine" IN_LIST SLUICE_PROPTEST_FOLDER)
            string(REGEX MATCH node node "${libraries}")
            if(node)
                list(PREPEND node ${optimised_client})
            endif()
            sluice_compile_quickly(sluice_proptests codec engine audit ${node})
        else()
            target_compile_options(sluice_proptests PRIVATE -O1)
            set(has_case_counts ON)
        endif()
        if(has_case_counts OR SLUICE_REACH)
            set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${PROJECT_SOURCE_DIR}/proptests/cases.cmake)
        endif()
        find_package(Python3 COMPONENTS Interpreter REQUIRED)
        add_test(NAME house.property_runner COMMAND Python3::Interpreter -B -m unittest run_test
            WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/proptests)
        set_tests_properties(house.property_runner PROPERTIES LABELS house TIMEOUT 120)
        add_test(NAME soak.simulation COMMAND sluice_proptests --gtest_filter=*Simulation*
            WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
        add_test(NAME soak.properties COMMAND sluice_proptests --gtest_filter=-*Simulation*
            WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
        # Appended, because ./dev soak puts its seed into RC_PARAMS.
        set_tests_properties(soak.simulation PROPERTIES
            LABELS soak TIMEOUT 7200 ENVIRONMENT_MODIFICATION "RC_PARAMS=string_append: max_success=20000")
        set_tests_properties(soak.properties PROPERTIES
            LABELS soak TIMEOUT 7200 ENVIRONMENT_MODIFICATION "RC_PARAMS=string_append: max_success=1000"
            ENVIRONMENT SLUICE_ALL_SITUATIONS=1)
        add_test(NAME soak.overlap COMMAND sluice_proptests --gtest_filter=OverlappingCalls.*)
        set_tests_properties(soak.overlap PROPERTIES LABELS soak TIMEOUT 7200 ENVIRONMENT SLUICE_RUNS=100000)
        add_test(NAME soak.bounded_check COMMAND sluice_proptests --gtest_filter=BoundedCheck.*)
        set_tests_properties(soak.bounded_check PROPERTIES
            LABELS soak TIMEOUT 7200 ENVIRONMENT SLUICE_CHECK_DEPTH=4)
    endif()
endif()

# ---- fuzz targets: fuzz/*.cpp -------------------------------------------------------------------

if(SLUICE_FUZZ)
    if(NOT CMAKE_CXX_COMPILER_ID MATCHES "Clang")
        message(FATAL_ERROR
            "SLUICE_FUZZ needs clang, for libFuzzer is part of it; this is ${CMAKE_CXX_COMPILER}. "
            "Use the preset fuzz, or turn SLUICE_FUZZ off.")
    endif()
    file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/fuzz/*.cpp)
    if(TARGET sluice_tools)
        target_compile_options(sluice_tools PRIVATE -fsanitize=fuzzer-no-link)
    else()
        list(FILTER sources EXCLUDE REGEX "/frame_log.cpp$")
    endif()
    foreach(source IN LISTS sources)
        cmake_path(GET source STEM name)
        sluice_add_program(fuzz_${name} NAME ${name} FOLDER fuzz SOURCES ${source}
            LIBRARIES sluice_sluice)
        target_include_directories(fuzz_${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR}/src)
        if(name STREQUAL "frame_log")
            target_link_libraries(fuzz_${name} PRIVATE sluice_tools)
        endif()
        target_compile_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
        target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
        add_test(NAME fuzz.${name}
            COMMAND ${PROJECT_SOURCE_DIR}/cmake/run-fuzzer $<TARGET_FILE:fuzz_${name}>
                ${PROJECT_SOURCE_DIR}/fuzz ${PROJECT_BINARY_DIR}/fuzz/run/${name})
        set_tests_properties(fuzz.${name} PROPERTIES LABELS fuzz TIMEOUT 7200)
    endforeach()
endif()

# ---- examples, benchmarks, interop: one program per file ----------------------------------------

if(SLUICE_EXAMPLES AND layers)
    file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/examples/*.cpp)
    find_package(spdlog QUIET)
    if(NOT spdlog_FOUND)
        list(FILTER sources EXCLUDE REGEX "/logging_spdlog.cpp$")
        sluice_skip_test(example.logging_spdlog example "spdlog (libspdlog-dev)")
    endif()
    find_path(SLUICE_LIBUV_INCLUDE_DIR uv.h)
    find_library(SLUICE_LIBUV_LIBRARY uv)
    mark_as_advanced(SLUICE_LIBUV_INCLUDE_DIR SLUICE_LIBUV_LIBRARY)
    if(NOT (SLUICE_LIBUV_INCLUDE_DIR AND SLUICE_LIBUV_LIBRARY))
        list(FILTER sources EXCLUDE REGEX "/libuv_loop.cpp$")
        sluice_skip_test(example.libuv_loop example "libuv (libuv1-dev)")
    endif()
    foreach(source IN LISTS sources)
        cmake_path(GET source STEM name)
        sluice_add_program(example_${name} NAME ${name} FOLDER examples SOURCES ${source}
            LIBRARIES sluice_sluice)
        sluice_compile_quickly(example_${name})
        if(name STREQUAL "logging_spdlog")
            target_link_libraries(example_${name} PRIVATE spdlog::spdlog)
        elseif(name STREQUAL "libuv_loop")
            target_include_directories(example_${name} SYSTEM PRIVATE ${SLUICE_LIBUV_INCLUDE_DIR})
            target_link_libraries(example_${name} PRIVATE ${SLUICE_LIBUV_LIBRARY})
        endif()
    endforeach()
    include(${PROJECT_SOURCE_DIR}/examples/tests.cmake OPTIONAL)
endif()

# The benchmarks are built on demand. A test checks the syntax of each.
if(SLUICE_BENCH AND layers)
    add_custom_target(benchmarks)
    file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/bench/*.cpp)
    if(sources)
        sluice_need(benchmark SLUICE_BENCH libbenchmark-dev)
    endif()
    foreach(source IN LISTS sources)
        cmake_path(GET source STEM name)
        sluice_add_program(bench_${name} NAME ${name} FOLDER bench SOURCES ${source}
            LIBRARIES sluice_sluice benchmark::benchmark)
        sluice_link_proton(bench_${name})
        if(name MATCHES "^(proton_peer|prefetch_bench|feature_bench|request_bench|struct_bench)$" AND TARGET Proton::cpp)
            target_link_libraries(bench_${name} PRIVATE Proton::cpp)
            target_compile_definitions(bench_${name} PRIVATE SLUICE_HAVE_PROTON_CPP=1)
        endif()
        set_target_properties(bench_${name} PROPERTIES EXCLUDE_FROM_ALL ON)
        add_dependencies(benchmarks bench_${name})
        add_test(NAME bench.syntax.${name} COMMAND_EXPAND_LISTS
            COMMAND ${cached_compiler} -std=c++23 -fsyntax-only ${source}
                "$<TARGET_PROPERTY:bench_${name},COMPILE_OPTIONS>"
                "-I$<JOIN:$<TARGET_PROPERTY:bench_${name},INCLUDE_DIRECTORIES>,;-I>"
                "-D$<JOIN:NDEBUG;$<TARGET_PROPERTY:bench_${name},COMPILE_DEFINITIONS>,;-D>")
        set_tests_properties(bench.syntax.${name} PROPERTIES LABELS house TIMEOUT 300)
    endforeach()
endif()

# The CTest fixture shared_<broker>, which starts one broker for all tests that require it.
function(sluice_share_broker broker)
    set(name interop.shared.${broker})
    if(TEST ${name}.start)
        return()
    endif()
    set(wrapper ${PROJECT_SOURCE_DIR}/interop/with-broker ${broker})
    add_test(NAME ${name}.start COMMAND ${wrapper} --share ${PROJECT_BINARY_DIR}/${broker}.shared)
    add_test(NAME ${name}.stop COMMAND ${wrapper} --unshare ${PROJECT_BINARY_DIR}/${broker}.shared)
    set_tests_properties(${name}.start PROPERTIES FIXTURES_SETUP shared_${broker})
    set_tests_properties(${name}.stop PROPERTIES FIXTURES_CLEANUP shared_${broker})
    set_tests_properties(${name}.start ${name}.stop PROPERTIES LABELS interop TIMEOUT 420 SKIP_RETURN_CODE 77)
endfunction()

# sluice_build_for_broker(<broker> <target>...)
# The target interop_on_<broker> builds what that broker's tests run. sluice_add_interop_test adds the programs in a
# test's command, so call this only for a program that a test starts in another way.
function(sluice_build_for_broker broker)
    if(NOT TARGET interop_on_${broker})
        add_custom_target(interop_on_${broker})
    endif()
    foreach(target IN LISTS ARGN)
        add_dependencies(interop_on_${broker} ${target})
    endforeach()
endfunction()

# sluice_add_interop_test(<name> [BROKER <broker> [OWN]] [TIMEOUT <seconds>] [SERIAL] [SOAK]
#                         COMMAND <program of interop/ or examples/, or any command> [argument...])
# A ctest test with the labels interop and, with BROKER, the broker's name. It then runs below
# interop/with-broker, which replaces {port} and the like in the arguments and gives the same as
# BROKER_PORT and so on. {program:<name>} in an argument is the path of that program.
# Tests share the broker, so each uses its own queues. With OWN a test gets a broker that it may kill
# or reconfigure; so do SOAK tests, which have the label soak only, and tests of the node, which
# starts at once. A SERIAL test runs alone. Each folder of interop/ has a tests.cmake.
function(sluice_add_interop_test name)
    cmake_parse_arguments(PARSE_ARGV 1 test "OWN;SERIAL;SOAK" "BROKER;TIMEOUT" "COMMAND")
    if(NOT test_TIMEOUT)
        set(test_TIMEOUT 120)
    endif()
    list(GET test_COMMAND 0 program)
    foreach(kind IN ITEMS interop example)
        if(TARGET ${kind}_${program})
            list(POP_FRONT test_COMMAND)
            list(PREPEND test_COMMAND $<TARGET_FILE:${kind}_${program}>)
        endif()
    endforeach()
    list(TRANSFORM test_COMMAND REPLACE "{program:([a-z0-9_]+)}" "$<TARGET_FILE:interop_\\1>")
    set(labels interop)
    set(ctest_timeout ${test_TIMEOUT})
    set(fixture "")
    set(sharing "")
    if(test_BROKER AND NOT (test_OWN OR test_SOAK OR test_BROKER STREQUAL "sluice"))
        sluice_share_broker(${test_BROKER})
        set(fixture shared_${test_BROKER})
        set(sharing --shared ${PROJECT_BINARY_DIR}/${test_BROKER}.shared)
    endif()
    if(test_BROKER)
        list(APPEND labels ${test_BROKER})
        list(PREPEND test_COMMAND
            ${PROJECT_SOURCE_DIR}/interop/with-broker ${test_BROKER} ${sharing} --timeout ${test_TIMEOUT} --)
        # The wrapper gives up first, since it has a broker to stop; starting one takes time too.
        math(EXPR ctest_timeout "${test_TIMEOUT} + 120")
    endif()
    if(test_SOAK)
        set(labels soak)
    elseif(test_BROKER)
        string(REGEX MATCHALL "TARGET_FILE:[^>]+" programs "${test_COMMAND}")
        list(TRANSFORM programs REPLACE "TARGET_FILE:" "")
        sluice_build_for_broker(${test_BROKER} ${programs})
    endif()
    add_test(NAME interop.${name} COMMAND ${test_COMMAND})
    set_tests_properties(interop.${name} PROPERTIES FIXTURES_REQUIRED "${fixture}"
        LABELS "${labels}" TIMEOUT ${ctest_timeout} RUN_SERIAL ${test_SERIAL} SKIP_RETURN_CODE 77)
endfunction()

# Builds each file that matches a pattern, relative to interop/, as a program in interop/ of the build folder.
function(sluice_add_interop_programs)
    list(TRANSFORM ARGN PREPEND ${PROJECT_SOURCE_DIR}/interop/ OUTPUT_VARIABLE patterns)
    file(GLOB sources CONFIGURE_DEPENDS ${patterns})
    foreach(source IN LISTS sources)
        cmake_path(GET source STEM name)
        set(library sluice_sluice)
        if(name MATCHES "^(reproducer|node_host)$")  # ./dev test builds no layer that it does not test
            set(library sluice_node)
        endif()
        sluice_add_program(interop_${name} NAME ${name} FOLDER interop SOURCES ${source}
            LIBRARIES ${library} CLI11::CLI11)
        target_include_directories(interop_${name} PRIVATE ${PROJECT_SOURCE_DIR}/interop ${PROJECT_SOURCE_DIR}/tests)
        sluice_link_proton(interop_${name})
        if(NOT name STREQUAL "reproducer")  # it has to be fast to show anything
            sluice_compile_quickly(interop_${name})
        endif()
    endforeach()
endfunction()

if(SLUICE_INTEROP AND layers)
    sluice_need(CLI11 SLUICE_INTEROP libcli11-dev)
    file(GLOB suites CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/interop/*/tests.cmake)
    foreach(suite IN LISTS suites ITEMS ${PROJECT_SOURCE_DIR}/bench/tests.cmake)
        include(${suite})
    endforeach()
    if(TARGET sluice_command)  # the programs of the test preset asan-interop
        add_custom_target(sanitized_interop)
        add_dependencies(sanitized_interop sluice_command interop_model interop_queue_agent)
    endif()
endif()

# ---- the house: layer rules, install ------------------------------------------------------------

if(SLUICE_TESTS)
    include(${PROJECT_SOURCE_DIR}/tests/house/tests.cmake OPTIONAL)
    include(${PROJECT_SOURCE_DIR}/tests/compat/tests.cmake)
    include(${PROJECT_SOURCE_DIR}/tests/schedules/tests.cmake)
    include(${PROJECT_SOURCE_DIR}/tests/tokens/tests.cmake)
    include(${PROJECT_SOURCE_DIR}/tests/exit/tests.cmake)
    include(${PROJECT_SOURCE_DIR}/tests/allocations/tests.cmake)
    include(${PROJECT_SOURCE_DIR}/tests/tsan/tests.cmake)
endif()

# These tests spend their time in the compiler, which runs faster on huge pages.
get_directory_property(compiling_tests TESTS)
list(FILTER compiling_tests INCLUDE REGEX
    "^(bench.syntax.*|compat.(build|interface)|house.(compiler_options|.*_consumer|packages|plugin))$")
set_property(TEST ${compiling_tests} APPEND PROPERTY
    ENVIRONMENT GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864)

# Long tests start first, also in a folder without earlier timings. A test's timeout stands for its length, and the
# short unit tests fill the slots at the end.
get_directory_property(scripted_tests TESTS)
foreach(test IN LISTS scripted_tests)
    get_test_property(${test} TIMEOUT timeout)
    if(timeout)
        set_tests_properties(${test} PROPERTIES COST ${timeout})
    endif()
endforeach()

# Groups of programs, for ./dev ci.
get_directory_property(all_targets BUILDSYSTEM_TARGETS)
block()
    set(groups examples house_programs)
    set(patterns "^(example_|guide_|sluice_engine_small_loop$)" "^(suite_samples|state_machines|reflected_structs)$")
    foreach(group pattern IN ZIP_LISTS groups patterns)
        set(members ${all_targets})
        list(FILTER members INCLUDE REGEX "${pattern}")
        if(members)
            add_custom_target(all_${group} DEPENDS ${members})
        endif()
    endforeach()
endblock()
