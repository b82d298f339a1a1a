# What differs between compilers and operating systems.
include_guard(GLOBAL)

# Sluice has no modules, and scanning for them would turn off unity builds.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

# The system libraries of Asio and the certificate store.
set(SLUICE_SYSTEM_LIBRARIES "")
if(WIN32)
    set(SLUICE_SYSTEM_LIBRARIES ws2_32 mswsock crypt32 bcrypt)
endif()

# With MinGW, Asio uses POSIX threads only in files that include pthread.h first, and a program that mixes both kinds
# crashes. Users of the library get this definition too.
set(SLUICE_ASIO_DEFINITIONS "")
if(MINGW)
    include(CheckIncludeFileCXX)
    check_include_file_cxx(pthread.h SLUICE_HAS_PTHREAD_H)
    if(SLUICE_HAS_PTHREAD_H)
        set(SLUICE_ASIO_DEFINITIONS BOOST_ASIO_HAS_PTHREADS)
    endif()
endif()

# The language standard, warnings and other flags for our own code. They are PRIVATE, so they do not reach a user's
# targets.
function(sluice_set_warnings target)
    target_compile_features(${target} PRIVATE cxx_std_23)
    if(MSVC)
        # C5030 and C4848: unknown attributes, such as [[gnu::cold]].
        target_compile_options(${target} PRIVATE /W3 /wd5030 /wd4848 /bigobj /utf-8 /permissive-)
        target_compile_definitions(${target} PRIVATE _CRT_SECURE_NO_WARNINGS)
    else()
        target_compile_options(${target} PRIVATE -Wall -Wextra -Wpedantic -Wconversion)
    endif()
    # g++ 16 inlines only one of the operators new and delete of Asio's coroutine frames, and then reports a mismatch.
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND target MATCHES "^sluice_(rabbitmq|azure|tools)$|^bench_")
        target_compile_options(${target} PRIVATE -Wno-mismatched-new-delete)
    endif()
    if(WIN32)
        target_compile_definitions(${target} PRIVATE NOMINMAX WIN32_LEAN_AND_MEAN _WIN32_WINNT=0x0A00
            ${SLUICE_ASIO_DEFINITIONS})
    endif()
    if(MINGW)
        target_compile_options(${target} PRIVATE -Wa,-mbig-obj)
    endif()
    if(SLUICE_WERROR)
        target_compile_options(${target} PRIVATE $<IF:$<BOOL:${MSVC}>,/WX,-Werror>)
    endif()
endfunction()

# The macros of wincrypt.h collide with OpenSSL's names.
set_source_files_properties(${PROJECT_SOURCE_DIR}/src/net/platform/windows.cpp
    ${PROJECT_SOURCE_DIR}/src/net/platform/thread_state.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# Without inlining, Beast's names overflow the string table of MinGW's object files.
if(MINGW)
    set_source_files_properties(${PROJECT_SOURCE_DIR}/tools/node/http_metrics.cpp
        PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -O1)
endif()

# Hides the template instances of Boost and the standard library in the shared library. Apple's linker has no version
# scripts, so only hidden visibility applies there.
function(sluice_limit_exports target)
    if(WIN32)
        message(FATAL_ERROR "Sluice is a static library on Windows, because a DLL cannot share Asio's state with the "
            "program. Turn off SLUICE_SHARED and BUILD_SHARED_LIBS.")
    elseif(NOT APPLE)
        configure_file(${PROJECT_SOURCE_DIR}/cmake/libsluice.map libsluice.map @ONLY)
        target_link_options(${target} PRIVATE LINKER:-z,defs LINKER:--version-script=${PROJECT_BINARY_DIR}/libsluice.map)
        target_link_options(${target} PRIVATE LINKER:--exclude-libs,ALL)
        set_target_properties(${target} PROPERTIES LINK_DEPENDS ${PROJECT_BINARY_DIR}/libsluice.map)
    endif()
endfunction()
