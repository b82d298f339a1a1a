# Stored data opens, and programs link with the installed libraries. See README.md in this folder.
set(compat ${PROJECT_SOURCE_DIR}/tests/compat)

# Debian installs the libclang bindings for its own interpreter only.
find_program(SLUICE_SYSTEM_PYTHON python3 HINTS /usr/bin)
mark_as_advanced(SLUICE_SYSTEM_PYTHON)

if(NOT (TARGET sluice_shared AND TARGET sluice_command AND SLUICE_INSTALL AND SLUICE_EXAMPLES) OR BUILD_SHARED_LIBS)
    foreach(name IN ITEMS interface stored_data build examples broker_features)
        sluice_skip_test(compat.${name} compat "both libraries, the command and the examples (preset release)")
    endforeach()
    return()
endif()

add_test(NAME compat.interface
    COMMAND ${SLUICE_SYSTEM_PYTHON} -B ${compat}/interface.py ${PROJECT_SOURCE_DIR}/include
        $<TARGET_FILE:sluice_shared>)
add_test(NAME compat.stored_data COMMAND Python3::Interpreter -B ${compat}/stored_data.py $<TARGET_FILE:sluice_command>)

# The examples are already compiled, and only need linking against the installed libraries.
get_directory_property(objects BUILDSYSTEM_TARGETS)
list(FILTER objects INCLUDE REGEX "^example_")
list(REMOVE_ITEM objects example_proton_idioms)
if(TARGET guide_service_test)
    list(APPEND objects guide_service_test)
endif()
list(TRANSFORM objects REPLACE "(.+)" "$<TARGET_OBJECTS:\\1>")
set(examples ${Python3_EXECUTABLE} -B ${compat}/examples.py ${PROJECT_BINARY_DIR})
add_test(NAME compat.build COMMAND ${examples} build ${CMAKE_COMMAND} ${cached_compiler} ${objects}
    COMMAND_EXPAND_LISTS)
add_test(NAME compat.examples COMMAND ${examples} run)
add_test(NAME compat.broker_features
    COMMAND ${PROJECT_SOURCE_DIR}/interop/with-broker artemis --timeout 240 -- ${examples} artemis {port})
set_tests_properties(compat.build PROPERTIES FIXTURES_SETUP compat_examples)
set_tests_properties(compat.examples compat.broker_features PROPERTIES FIXTURES_REQUIRED compat_examples)
set_tests_properties(compat.interface compat.stored_data compat.build compat.examples compat.broker_features
    PROPERTIES LABELS compat TIMEOUT 900 SKIP_RETURN_CODE 77)
