# shellcheck shell=bash
# What CI runs besides ./dev test and ./dev lint. ./dev defines the functions that this file calls.
# Everything else runs before a release, in ./dev test all and ./dev sanitize.

alternatives() { (IFS='|' && echo "$*"); }

# g++ with assertions: what ./dev test leaves out, except most tests with real brokers.
checked_targets=(sluice_{channel,redis,test,rabbitmq,azure,tools,tokens,exit,schedules}_tests sluice_allocation_sweep
    property_tests sluice_{shared,command,wire_record} all_{examples,house_programs}
    interop_{client,reproducer,tap,promise_agent})
checked_tests=(
    '(channel|redis|test|rabbitmq|azure|tools|tokens|exit|schedules|allocations|property|example)\..*'
    'compat\.(stored_data|wire|interface|build|examples)'
    'house\..*'
    'interop\.example\.(hello|poll_loop|poll_loop\.reports_a_small_buffer|from_proton|proton_idioms)'
    'interop\.reproducer\.(one_session|separate_sessions|many_threads|multiframe|streamed|mixed)'
    'interop\.(client|transacted|promise)\.broker-j'
    'interop\.client\.(artemis|rabbitmq4)'
)

# These install the library and compile programs against it, which takes minutes.
installing_tests='^house\.(.*_consumer|compiler_options|plugin|packages)$'

# The suites in which several threads use one object.
tsan_suites=(RandomShutdown Threads Turns HandlerTurns Lifetime BlockingReply WaitingReader{,s} Executors ContainerEnd
    DirectMode PoolGrowth HandoverList DispatcherThreads FourWays ArrivalQueue AuditedThreads ConsumerLimits)

# ci_part PRESET TARGETS CTEST_OPTION...
ci_part() {
    local targets
    read -ra targets <<<"$2"
    if [ -n "$only_build" ]; then
        build "$1" "${targets[@]}"
    else
        build_and_test "$@"
        verdict
    fi
}

cmd_ci() {
    local only_build=${2:-} suites
    [[ $* =~ ^(setup|(checked|asan|tsan)( --build)?)$ ]] || die "usage: ./dev ci setup | checked | asan | tsan [--build]"
    need_for_ci
    find_symbolizer
    case $1 in
        setup) need_linters ;;
        checked)
            [ -n "$only_build" ] || need_rabbitmq4
            SLUICE_PROPTEST_FOLDER='client;channels;forms' ci_part checked "${checked_targets[*]}" \
                -R "^($(alternatives "${checked_tests[@]}"))\$" -E "$installing_tests" ;;
        asan)
            ci_part asan "$(echo sluice_{codec,engine,net,client}_tests)" -R '^(codec|engine|net|client)\.' ;;
        tsan)
            suites=$(alternatives "${tsan_suites[@]}")
            SLUICE_TEST_NAME="^($suites)\\." ci_part tsan "$(echo sluice_{client,dispatch,node}_tests)" \
                -R "^(client|dispatch|node)\\.(.*/)?($suites)\$" ;;
    esac
}
