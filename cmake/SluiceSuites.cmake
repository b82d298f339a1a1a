# Read by ctest, not by the configuration.

# sluice_add_suites(<program> <prefix> <property> <value>...)
# Registers one test for each GoogleTest suite of the program. A program that cannot list its tests is one failed test.
function(sluice_add_suites program prefix)
    execute_process(COMMAND "${program}" --gtest_list_tests TIMEOUT 60 RESULT_VARIABLE status OUTPUT_VARIABLE listing)
    string(REGEX MATCHALL "\n[A-Za-z0-9_/]+[.]" suites "\n${listing}")
    list(TRANSFORM suites REPLACE "[\n.]" "")
    if(NOT status EQUAL 0 OR NOT suites)
        set(suites NOT_LISTED)
    endif()
    foreach(suite IN LISTS suites)
        add_test(${prefix}${suite} "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/run-suite" "${program}" ${suite})
        set_tests_properties(${prefix}${suite} PROPERTIES SKIP_RETURN_CODE 77 ${ARGN})
    endforeach()
endfunction()
