# Sluice: one library target per layer, and their tests when this is the top-level project.
cmake_minimum_required(VERSION 4.4)
# Before project(), which gives it a value: somebody who asks for no build type wants a fast library.
if(CMAKE_SOURCE_DIR STREQUAL CMAKE_CURRENT_SOURCE_DIR
   AND NOT DEFINED CMAKE_BUILD_TYPE AND NOT DEFINED ENV{CMAKE_BUILD_TYPE})
    set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "Debug, Release, RelWithDebInfo or MinSizeRel")
endif()
project(sluice
    VERSION 3.0.0
    DESCRIPTION "An AMQP 1.0 library whose flow state on the wire is always exact"
    LANGUAGES CXX)

# The number in the soname. Increment it when the ABI changes; the test compat.interface checks this.
set(SLUICE_ABI_VERSION 16)

# version.hpp is not generated, so that include/ is complete without a build.
math(EXPR version_number "${PROJECT_VERSION_MAJOR} * 10000 + ${PROJECT_VERSION_MINOR} * 100 + ${PROJECT_VERSION_PATCH}")
file(STRINGS include/sluice/version.hpp version_macros REGEX "^#define")
if(NOT version_macros STREQUAL "#define SLUICE_VERSION ${version_number};#define SLUICE_VERSION_STRING \"${PROJECT_VERSION}\"")
    message(FATAL_ERROR "Set the macros of include/sluice/version.hpp to ${version_number} and \"${PROJECT_VERSION}\"")
endif()

list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/cmake)
include(SluiceToolchain)
include(GNUInstallDirs)
include(SluiceLayer)
include(SluiceExportOnly)

option(BUILD_SHARED_LIBS "sluice::<layer> is the shared library, not the layer's archive" OFF)
option(SLUICE_SHARED "Build libsluice.so as well as the archives" ${BUILD_SHARED_LIBS})
if(BUILD_SHARED_LIBS AND NOT SLUICE_SHARED)
    message(FATAL_ERROR "BUILD_SHARED_LIBS needs SLUICE_SHARED, which is off: turn it on or BUILD_SHARED_LIBS off")
endif()
option(SLUICE_INSTALL "Install the library, its headers and packages" ${PROJECT_IS_TOP_LEVEL})

option(SLUICE_UNITY "Compile the files of a layer together: much quicker, but for a change of one file" ON)
option(SLUICE_WERROR "Treat warnings as errors" OFF)
if(PROJECT_IS_TOP_LEVEL)
    # Off: a plain configure needs what the library needs. The presets turn on what developers want;
    # docs/guides/install.md has the packages of each.
    option(SLUICE_TOOLS "Build the sluice command (CLI11, libpcap)" OFF)
    option(SLUICE_DEMO "Define the program of ./dev demo, even without the command (CLI11)" OFF)
    option(SLUICE_EXAMPLES "Build the examples" OFF)
    option(SLUICE_TESTS "Build the unit tests (GoogleTest)" OFF)
    set(SLUICE_TEST_LAYERS "" CACHE STRING
        "Build the unit tests of these layers only (a list); empty: of all")
    set(SLUICE_TEST_NAME "" CACHE STRING
        "Compile only the files that have a unit or property test whose Suite.Name matches this regular expression")
    set(SLUICE_UNIT_FILES_MAX 0 CACHE STRING "Limit the files of one unity unit, for quicker rebuilds; 0: no limit")
    option(SLUICE_EDITING "Precompile the driver's headers, and compile files that differ from HEAD alone" OFF)
    option(SLUICE_PROPTESTS "Build the property tests (GoogleTest, RapidCheck)" OFF)
    set(SLUICE_PROPTEST_FOLDER "" CACHE STRING "Build only the property tests in these folders of proptests/; empty: all")
    option(SLUICE_INTEROP "Build the programs that run against real brokers (CLI11)" OFF)
    option(SLUICE_BENCH "Build the benchmarks (Google Benchmark; an optimised build only)" OFF)
    option(SLUICE_FUZZ "Build the fuzz targets (clang only)" OFF)
    find_program(SLUICE_CCACHE ccache)
    if(SLUICE_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
        set(CMAKE_CXX_COMPILER_LAUNCHER ${SLUICE_CCACHE})
    endif()
    set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
endif()
include(SluiceEditing)

# The table of CONTRIBUTING.md, from the bottom up. A layer without sources is not there yet, and
# whatever depends on it does without; `tests/house/tidy.py` holds the includes against the table.
sluice_add_layer(codec)
sluice_add_layer(engine DEPENDS codec)
sluice_add_layer(audit DEPENDS codec)
include(SluiceNetwork)
if(SLUICE_HAS_NETWORK)
    sluice_add_layer(net DEPENDS codec PACKAGES Threads OpenSSL
        LIBRARIES Boost::headers Threads::Threads OpenSSL::SSL OpenSSL::Crypto ${SLUICE_SYSTEM_LIBRARIES})
    target_compile_definitions(sluice_net INTERFACE ${SLUICE_ASIO_DEFINITIONS})
    sluice_add_layer(client DEPENDS engine net audit CONTAINS io)
    # Separate objects, so that a static program has the JSON parser only if it reads connect.json or a struct.
    set_source_files_properties(src/client/api/connect_config.cpp src/client/api/json_tree.cpp
        src/client/api/json_to_amqp.cpp src/client/api/boost_json.cpp
        PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
    if(SLUICE_EDITING)
        sluice_precompile(sluice_client src/client/driver/receiver_core.hpp src/client/driver/sender_core.hpp)
    endif()
    sluice_add_layer(dispatch DEPENDS client)
    sluice_add_layer(node DEPENDS client)
    sluice_add_layer(channel DEPENDS client)
    sluice_add_layer(test DEPENDS client)
    sluice_add_layer(rabbitmq DEPENDS client)
    sluice_add_layer(azure DEPENDS client)
    include(SluiceRedis)
endif()
sluice_finish_layers()

if(SLUICE_TOOLS AND TARGET sluice_node)
    include(SluiceTools)
endif()

if(PROJECT_IS_TOP_LEVEL AND SLUICE_HAS_NETWORK AND EXISTS ${PROJECT_SOURCE_DIR}/tests)
    include(SluiceDemo)
endif()

if(SLUICE_INSTALL)
    include(SluiceInstall)
endif()

if(SLUICE_TESTS OR SLUICE_PROPTESTS OR SLUICE_EXAMPLES OR SLUICE_INTEROP OR SLUICE_BENCH OR SLUICE_FUZZ)
    include(CTest)
    include(SluiceTests)
endif()
