# Tests of the project itself: its layer rules, its scripts, its installed package.

find_package(Python3 COMPONENTS Interpreter REQUIRED)
set(house ${PROJECT_SOURCE_DIR}/tests/house)

add_test(NAME house.tidy COMMAND Python3::Interpreter -B ${house}/tidy.py ${PROJECT_SOURCE_DIR})
add_test(NAME house.tidy_finds_each_breach
    COMMAND Python3::Interpreter -B -m unittest tidy_test WORKING_DIRECTORY ${house})
add_test(NAME house.sum_of_results
    COMMAND Python3::Interpreter -B -m unittest sum_results_test ci_test WORKING_DIRECTORY ${house})
add_test(NAME house.mutants_apply
    COMMAND Python3::Interpreter -B ${PROJECT_SOURCE_DIR}/tests/mutants/run.py --check)
add_test(NAME house.mutants_say_when_they_do_not
    COMMAND Python3::Interpreter -B -m unittest run_test
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/mutants)
add_test(NAME house.matrix_table COMMAND Python3::Interpreter -B ${PROJECT_SOURCE_DIR}/tests/matrix/run.py --check)
set_tests_properties(house.matrix_table house.tidy house.tidy_finds_each_breach house.sum_of_results
    house.mutants_apply house.mutants_say_when_they_do_not
    PROPERTIES LABELS house TIMEOUT 180)

if(tested_layers AND UNIX AND NOT CMAKE_CROSSCOMPILING AND NOT CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
    add_executable(suite_samples ${house}/suite_samples.cpp)
    target_link_libraries(suite_samples PRIVATE GTest::gtest_main)
    target_compile_options(suite_samples PRIVATE -O0)
    sluice_set_warnings(suite_samples)
    add_test(NAME house.suites COMMAND Python3::Interpreter -B ${house}/suites_test.py
        ${CMAKE_CTEST_COMMAND} $<TARGET_FILE:suite_samples>)
    set_tests_properties(house.suites PROPERTIES LABELS house TIMEOUT 60)
endif()

add_test(NAME house.system_packages
    COMMAND Python3::Interpreter -B -m unittest packages_test WORKING_DIRECTORY ${house})
set_tests_properties(house.system_packages PROPERTIES LABELS house TIMEOUT 60)

# The specification of the state machines is what the engine's tables say.
if(TARGET sluice_engine AND SLUICE_TESTS)
    sluice_add_program(state_machines NAME state_machines FOLDER house SOURCES ${house}/state_machines.cpp
        LIBRARIES sluice_engine)
    sluice_compile_quickly(state_machines)
    add_test(NAME house.state_machines COMMAND state_machines --check ${PROJECT_SOURCE_DIR}/docs/internals)
    set_tests_properties(house.state_machines PROPERTIES LABELS house TIMEOUT 60)
endif()

add_test(NAME house.links COMMAND Python3::Interpreter -B ${house}/links.py ${PROJECT_SOURCE_DIR})
add_test(NAME house.links_finds_each_fault
    COMMAND Python3::Interpreter -B -m unittest links_test WORKING_DIRECTORY ${house})
add_test(NAME house.reference COMMAND Python3::Interpreter -B ${house}/reference.py ${PROJECT_SOURCE_DIR})
add_test(NAME house.reference_finds_each_gap
    COMMAND Python3::Interpreter -B -m unittest reference_test WORKING_DIRECTORY ${house})
set_tests_properties(house.links house.links_finds_each_fault house.reference house.reference_finds_each_gap
    PROPERTIES LABELS house TIMEOUT 60)

add_test(NAME house.generators COMMAND Python3::Interpreter -B ${house}/generators.py ${PROJECT_SOURCE_DIR})
add_test(NAME house.generators_finds_each_gap
    COMMAND Python3::Interpreter -B -m unittest generators_test WORKING_DIRECTORY ${house})
set_tests_properties(house.generators house.generators_finds_each_gap PROPERTIES LABELS house TIMEOUT 60)

# C++ in README and docs is what lies in examples/. All of them are compiled; these are run, each with a node of its own,
# `sluice node` or a broker.
add_test(NAME house.snippets COMMAND Python3::Interpreter -B ${house}/snippets.py ${PROJECT_SOURCE_DIR})
add_test(NAME house.snippets_finds_each_fault
    COMMAND Python3::Interpreter -B -m unittest snippets_test WORKING_DIRECTORY ${house})
set_tests_properties(house.snippets house.snippets_finds_each_fault PROPERTIES LABELS house TIMEOUT 60)
if(TARGET example_guides)
    add_test(NAME example.guides COMMAND example_guides)
    add_test(NAME example.prometheus
        COMMAND Python3::Interpreter -B ${house}/prometheus.py $<TARGET_FILE:example_prometheus>)
    set_tests_properties(example.guides example.prometheus PROPERTIES LABELS example TIMEOUT 60)
endif()
if(TARGET example_flow_order)
    add_test(NAME example.flow_order COMMAND Python3::Interpreter -B ${house}/printed.py
        ${PROJECT_SOURCE_DIR}/docs/guides/engine.md $<TARGET_FILE:example_flow_order>)
    set_tests_properties(example.flow_order PROPERTIES LABELS example TIMEOUT 60)
endif()
if(TARGET example_poll_loop AND TARGET sluice_command)
    sluice_add_interop_test(example.poll_loop BROKER sluice COMMAND poll_loop 127.0.0.1 {port} q 2000)

    # A copy whose buffers are too small for a frame.
    set(original ${PROJECT_SOURCE_DIR}/examples/poll_loop.cpp)
    add_custom_command(OUTPUT small_poll_loop.cpp DEPENDS ${original}
        COMMAND sed s/65536/4096/ ${original} > small_poll_loop.cpp)
    sluice_add_program(sluice_engine_small_loop NAME small_poll_loop FOLDER tests
        SOURCES ${PROJECT_BINARY_DIR}/small_poll_loop.cpp LIBRARIES sluice_engine)
    sluice_compile_quickly(sluice_engine_small_loop)
    sluice_add_interop_test(example.poll_loop.reports_a_small_buffer BROKER sluice
        COMMAND $<TARGET_FILE:sluice_engine_small_loop> 127.0.0.1 {port} q 1 5000)
    set_tests_properties(interop.example.poll_loop.reports_a_small_buffer PROPERTIES PASS_REGULAR_EXPRESSION write_size_min)
    set_tests_properties(interop.example.poll_loop interop.example.poll_loop.reports_a_small_buffer
        PROPERTIES ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command>)
endif()

# Both columns of docs/guides/proton.md.
find_path(SLUICE_PROTON_CPP_INCLUDE_DIR proton/container.hpp)
find_library(SLUICE_PROTON_CPP_LIBRARY qpid-proton-cpp)
mark_as_advanced(SLUICE_PROTON_CPP_INCLUDE_DIR SLUICE_PROTON_CPP_LIBRARY)
if(TARGET example_from_proton AND SLUICE_PROTON_CPP_INCLUDE_DIR AND SLUICE_PROTON_CPP_LIBRARY)
    add_executable(example_proton_idioms ${PROJECT_SOURCE_DIR}/examples/proton/idioms.cpp)
    target_compile_features(example_proton_idioms PRIVATE cxx_std_23)
    target_include_directories(example_proton_idioms SYSTEM PRIVATE ${SLUICE_PROTON_CPP_INCLUDE_DIR})
    target_link_libraries(example_proton_idioms PRIVATE ${SLUICE_PROTON_CPP_LIBRARY})
    if(TARGET sluice_command)
        foreach(name IN ITEMS from_proton proton_idioms)
            sluice_add_interop_test(example.${name} BROKER sluice COMMAND ${name} 127.0.0.1:{port})
            set_tests_properties(interop.example.${name} PROPERTIES
                ENVIRONMENT SLUICE=$<TARGET_FILE:sluice_command> PASS_REGULAR_EXPRESSION "hello")
        endforeach()
    endif()
elseif(TARGET example_from_proton)
    foreach(name IN ITEMS from_proton proton_idioms)
        sluice_skip_test(interop.example.${name} interop "Qpid Proton C++ (libqpid-proton-cpp12-dev)")
    endforeach()
endif()
# What brokers offer beyond queues.
if(TARGET example_broker_features)
    sluice_add_interop_test(example.broker_features.artemis BROKER artemis
        COMMAND broker_features "amqp://guest:guest@127.0.0.1:{port}" features.news features.q)
    # Its subscriptions would also get what other tests publish to amq.topic.
    sluice_add_interop_test(example.broker_features.broker-j BROKER broker-j OWN
        COMMAND broker_features "amqp://guest:guest@127.0.0.1:{port}" amq.topic test.features)
endif()

# The API reference has no fault: ./dev api writes it.
find_program(SLUICE_DOXYGEN doxygen)
mark_as_advanced(SLUICE_DOXYGEN)
if(SLUICE_DOXYGEN)
    file(MAKE_DIRECTORY ${PROJECT_SOURCE_DIR}/build)
    add_test(NAME house.api COMMAND ${SLUICE_DOXYGEN} Doxyfile WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
    set_tests_properties(house.api PROPERTIES LABELS house TIMEOUT 120)
else()
    sluice_skip_test(house.api house Doxygen)
endif()

# An external project of the smallest kind is built against the installed package.
get_property(layers GLOBAL PROPERTY SLUICE_LAYERS)
if(layers)
    list(JOIN layers "," components)
    add_test(NAME house.install_consumer
        COMMAND ${house}/install_consumer ${CMAKE_COMMAND} ${PROJECT_BINARY_DIR} ${components}
            ${cached_compiler} ${CMAKE_CXX_FLAGS})
    add_test(NAME house.subdirectory_consumer
        COMMAND ${house}/subdirectory_consumer/run ${CMAKE_COMMAND} ${PROJECT_SOURCE_DIR}
            ${PROJECT_BINARY_DIR}/house/subdirectory ${CMAKE_CXX_COMPILER})
    set_tests_properties(house.install_consumer house.subdirectory_consumer
        PROPERTIES LABELS install TIMEOUT 600 SKIP_RETURN_CODE 77
            ENVIRONMENT SLUICE_ABI_VERSION=${SLUICE_ABI_VERSION})
    # Programs with compiler options or a Boost of their own.
    if(TARGET sluice_shared AND TARGET sluice_command AND SLUICE_INSTALL AND NOT BUILD_SHARED_LIBS)
        set(guest Python3::Interpreter -B ${house}/other_programs.py ${CMAKE_COMMAND} ${PROJECT_BINARY_DIR}
            ${cached_compiler} $<TARGET_FILE:sluice_command>)
        foreach(name IN ITEMS compiler_options plugin)
            add_test(NAME house.${name} COMMAND ${guest} ${name})
            set_tests_properties(house.${name} PROPERTIES LABELS install TIMEOUT 600 SKIP_RETURN_CODE 77)
        endforeach()
        foreach(name IN ITEMS rare_compiler_options library_without_rtti)
            add_test(NAME soak.${name} COMMAND ${guest} ${name})
            set_tests_properties(soak.${name} PROPERTIES LABELS soak TIMEOUT 3600 SKIP_RETURN_CODE 77)
        endforeach()
    else()
        foreach(name IN ITEMS compiler_options plugin)
            sluice_skip_test(house.${name} install "both libraries and the command (preset release)")
        endforeach()
    endif()
    # CPack asks the one what a package depends on, and the other what is a program.
    find_program(SLUICE_DPKG_SHLIBDEPS dpkg-shlibdeps)
    find_program(SLUICE_FILE file)
    mark_as_advanced(SLUICE_DPKG_SHLIBDEPS SLUICE_FILE)
    if(TARGET sluice_shared AND TARGET sluice_command AND SLUICE_DPKG_SHLIBDEPS AND SLUICE_FILE)
        target_compile_options(sluice_audit PRIVATE -g1)  # gives the test something that has to be stripped
        add_test(NAME house.packages
            COMMAND ${house}/packages ${CMAKE_COMMAND} ${CMAKE_CPACK_COMMAND} ${PROJECT_BINARY_DIR}
                ${cached_compiler})
        set_tests_properties(house.packages PROPERTIES LABELS install TIMEOUT 600 SKIP_RETURN_CODE 77
            ENVIRONMENT SLUICE_ABI_VERSION=${SLUICE_ABI_VERSION})
    else()
        sluice_skip_test(house.packages install "SLUICE_SHARED, SLUICE_TOOLS, dpkg-dev and file")
    endif()
endif()

# Each public header stops an old compiler, library or standard with one error.
if(TARGET sluice_client AND NOT CMAKE_CROSSCOMPILING AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_test(NAME house.old_toolchain COMMAND Python3::Interpreter -B ${house}/toolchain_test.py
        ${CMAKE_COMMAND} ${CMAKE_CXX_COMPILER})
    set_tests_properties(house.old_toolchain PROPERTIES LABELS house TIMEOUT 240)
endif()

# Asking a value for a type that it cannot hold is an error that names the right one.
if(NOT MSVC)
    set(wrong_type ${PROJECT_BINARY_DIR}/house/wrong_type.cpp)
    file(CONFIGURE OUTPUT ${wrong_type} CONTENT
        "#include <sluice/codec/value.hpp>\nauto* f(sluice::value& v) { return v.get_if<sluice::symbol>(); }\n")
    add_test(NAME house.value_of_a_wrong_type
        COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only -I${PROJECT_SOURCE_DIR}/include ${wrong_type})
    set_tests_properties(house.value_of_a_wrong_type PROPERTIES LABELS house TIMEOUT 120
        PASS_REGULAR_EXPRESSION "symbol_string .for a symbol." FAIL_REGULAR_EXPRESSION "exactly once")
endif()

# A consumer's handler with the wrong parameter is an error that names the right one.
if(TARGET sluice_client AND NOT MSVC)
    set(wrong_handler ${PROJECT_BINARY_DIR}/house/wrong_handler.cpp)
    file(CONFIGURE OUTPUT ${wrong_handler} CONTENT [[
#include <sluice/client/connection.hpp>
auto f(sluice::client::connection const& c) { return c.consume("q", [](sluice::message const&) {}); }
]])
    add_test(NAME house.handler_of_a_wrong_type COMMAND_EXPAND_LISTS
        COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only
            "-I$<JOIN:$<TARGET_PROPERTY:sluice_client,INCLUDE_DIRECTORIES>,;-I>" ${wrong_handler})
    set_tests_properties(house.handler_of_a_wrong_type PROPERTIES LABELS install TIMEOUT 120
        PASS_REGULAR_EXPRESSION "takes a client::delivery const&" FAIL_REGULAR_EXPRESSION "invoke_result")
endif()

# Without <sluice/client/structs.hpp>, a struct as a body is one error that names the header.
if(TARGET sluice_client AND NOT MSVC)
    set(no_header ${PROJECT_BINARY_DIR}/house/struct_without_its_header.cpp)
    file(CONFIGURE OUTPUT ${no_header} CONTENT [[
#include <sluice/client/lean.hpp>
#include <sluice/client/requester.hpp>
struct order {};
using namespace sluice::client;
order f(sender const& s, send_pipeline const& p, requester const& r, delivery const& d)
{
    s.send(order{});
    p.push(d.as<order>());
    return r.request(order{}).as<order>();
}
]])
    add_test(NAME house.struct_without_its_header COMMAND_EXPAND_LISTS
        COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only
            "-I$<JOIN:$<TARGET_PROPERTY:sluice_client,INCLUDE_DIRECTORIES>,;-I>" ${no_header})
    set_tests_properties(house.struct_without_its_header PROPERTIES LABELS house TIMEOUT 120
        PASS_REGULAR_EXPRESSION "error: [^\n]*include <sluice/client/structs.hpp>"
        FAIL_REGULAR_EXPRESSION "error: .*error: ")
endif()

# With reflection, structs and enums need no description. The library stays C++23.
if(TARGET sluice_client AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT CMAKE_CROSSCOMPILING)
    sluice_add_program(reflected_structs NAME reflected_structs FOLDER house SOURCES ${house}/reflected_structs.cpp
        LIBRARIES sluice_client)
    set_target_properties(reflected_structs PROPERTIES CXX_STANDARD 26)
    target_compile_options(reflected_structs PRIVATE -freflection -O0)
    add_test(NAME house.reflected_structs COMMAND reflected_structs)
    set_tests_properties(house.reflected_structs PROPERTIES LABELS house TIMEOUT 60)
endif()

# A coroutine that nothing would await is one error, which names consume().
if(TARGET sluice_dispatch)
    set(on_message "r.on_message(handler)")
    set(dispatcher "d.register_consumer(r, {}, handler)")
    foreach(taker IN ITEMS on_message dispatcher)
        set(source ${PROJECT_BINARY_DIR}/house/coroutine_for_${taker}.cpp)
        set(call ${${taker}})
        file(CONFIGURE OUTPUT ${source} @ONLY CONTENT [[
#include <sluice/dispatch/dispatcher.hpp>
boost::asio::awaitable<void> handler(sluice::client::delivery);
void f(sluice::client::receiver const& r, sluice::dispatch::dispatcher& d) { @call@; }
]])
        add_test(NAME house.coroutine_for_${taker} COMMAND_EXPAND_LISTS
            COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only
                "-I$<JOIN:$<TARGET_PROPERTY:sluice_client,INCLUDE_DIRECTORIES>,;-I>" ${source})
        set_tests_properties(house.coroutine_for_${taker} PROPERTIES LABELS house TIMEOUT 120
            PASS_REGULAR_EXPRESSION "error: [^\n]*use connection::consume" FAIL_REGULAR_EXPRESSION "error: .*error: ")
    endforeach()
endif()

if(TARGET sluice_client AND NOT MSVC)
    add_test(NAME house.foreign_macros COMMAND_EXPAND_LISTS
        COMMAND Python3::Interpreter -B ${house}/foreign_macros.py ${CMAKE_CXX_COMPILER}
            "-I$<JOIN:$<TARGET_PROPERTY:sluice_client,INCLUDE_DIRECTORIES>,;-I>")
    set_tests_properties(house.foreign_macros PROPERTIES LABELS install TIMEOUT 240)
endif()

# Clang warns of a pointer into a temporary message, and not of a copy.
include(SluiceClang)
sluice_find_clang(clang_for_warnings)
if(clang_for_warnings)
    set(dangling ${PROJECT_BINARY_DIR}/house/dangling.cpp)
    file(CONFIGURE OUTPUT ${dangling} CONTENT [[
#include <sluice/codec/message.hpp>
sluice::message m();
void f()
{
    auto const* found = m().application_properties.find("k"); // expected-warning {{temporary}}
    auto const& entry = m().application_properties.at("k");   // expected-warning {{temporary}}
    auto const* body = m().body_value();                      // expected-warning {{temporary}}
    bool const has = m().application_properties.find("k");
    auto const copy = m().application_properties.at("k");
    std::string const text{*m().body_value()->text()};
}
]])
    add_test(NAME house.pointer_into_a_temporary COMMAND ${clang_for_warnings} -std=c++23 -fsyntax-only
        -Xclang -verify -I${PROJECT_SOURCE_DIR}/include ${dangling})
    set_tests_properties(house.pointer_into_a_temporary PROPERTIES LABELS install TIMEOUT 120)
else()
    sluice_skip_test(house.pointer_into_a_temporary install clang)
endif()

# pkg-config and FetchContent apply a user's warning options to the public headers.
if(TARGET sluice_client AND NOT MSVC)
    set(all_headers ${PROJECT_BINARY_DIR}/house/all_headers.cpp)
    file(GLOB_RECURSE includes RELATIVE ${PROJECT_SOURCE_DIR}/include CONFIGURE_DEPENDS
        ${PROJECT_SOURCE_DIR}/include/*.hpp)
    list(TRANSFORM includes REPLACE ".+" "#include <\\0>\n")
    list(JOIN includes "" includes)
    file(CONFIGURE OUTPUT ${all_headers} CONTENT "${includes}")
    get_target_property(foreign_folders Boost::headers INTERFACE_INCLUDE_DIRECTORIES)
    list(APPEND foreign_folders ${OPENSSL_INCLUDE_DIR})
    list(REMOVE_ITEM foreign_folders ${CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES})
    list(TRANSFORM foreign_folders PREPEND -isystem)
    set(strictly -std=c++23 -fsyntax-only -Wall -Wextra -Wshadow -Wnon-virtual-dtor -Wconversion -Werror
        -I${PROJECT_SOURCE_DIR}/include ${foreign_folders} ${all_headers})
    add_test(NAME house.header_warnings COMMAND ${CMAKE_CXX_COMPILER} ${strictly})
    set_tests_properties(house.header_warnings PROPERTIES LABELS house TIMEOUT 240)
    if(clang_for_warnings)
        add_test(NAME house.header_warnings_with_clang COMMAND ${clang_for_warnings} ${strictly})
        set_tests_properties(house.header_warnings_with_clang PROPERTIES LABELS house TIMEOUT 240)
    else()
        sluice_skip_test(house.header_warnings_with_clang house clang)
    endif()
endif()

# The command does not compile with another Boost than the library's.
if(TARGET sluice_tools AND NOT MSVC)
    add_test(NAME house.command_with_another_boost COMMAND_EXPAND_LISTS
        COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only
            "-I$<JOIN:$<TARGET_PROPERTY:sluice_tools,INCLUDE_DIRECTORIES>,;-I>"
            -DBOOST_VERSION_HPP -DBOOST_VERSION=199900 [[-DBOOST_LIB_VERSION="1_999"]]
            ${PROJECT_SOURCE_DIR}/include/sluice/net/error.hpp)
    set_tests_properties(house.command_with_another_boost PROPERTIES LABELS install TIMEOUT 120
        PASS_REGULAR_EXPRESSION "Sluice was built with Boost 1_[0-9]+, but this program uses Boost 1_999")
endif()
