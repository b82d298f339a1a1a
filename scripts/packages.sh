# shellcheck shell=bash
# Finds and installs the system packages of ./dev. The caller defines say and die.
#
# A requirement has the name of its Debian package. The names boost and jdk stand for any version that is recent enough.

boost_minor_min=81 gcc_min=16 clang=22 cmake_min=4.4 python_min=3.15 jdk_min=25 maven_min=3.10 go_min=1.27 node_min=26

has() { command -v "$1" >/dev/null; }
has_apt() { has apt-get && has dpkg-query; }
is_installed() { [[ $(dpkg-query -W -f='${db:Status-Status} ' "$1" 2>/dev/null) =~ (^| )installed ]]; }
is_offered() { [[ $(LC_ALL=C apt-cache policy "$1" 2>/dev/null) =~ Candidate:\ [0-9] ]]; }

can_install() { has_apt && { [ "$(id -u)" = 0 ] || has sudo; }; }
as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

update_lists() {
    [ -n "${lists_updated:-}" ] || ! can_install || as_root apt-get update -qq >&2 ||
        say "apt-get update failed; using the package lists that are there"
    lists_updated=yes
}

# offered_version DEFAULT PREFIX SUFFIX MIN: the number N of a package PREFIX N SUFFIX. It is the one
# that the package DEFAULT depends on, or if that is below MIN, the lowest from MIN on.
offered_version() {
    local number extract="s/^(.*Depends: )?$2([0-9]+)$3\$/\\2/p"
    for number in $(LC_ALL=C apt-cache depends "$1" 2>/dev/null | sed -nE "$extract") \
        $(apt-cache pkgnames "$2" | sed -nE "$extract" | sort -n); do
        [ "$number" -lt "$4" ] || { echo "$number"; return; }
    done
    return 1
}

# clang_tool NAME: the path of one of clang's programs.
clang_tool() { command -v "$1-$clang" || command -v "$1"; }

# preprocesses TEXT: also searches the prefixes that CMake takes from the environment.
preprocesses() {
    local prefix prefixes folders=()
    IFS=: read -ra prefixes <<<"${Boost_ROOT:-}:${BOOST_ROOT:-}:${CMAKE_PREFIX_PATH:-}"
    for prefix in "${prefixes[@]}"; do
        [ -z "$prefix" ] || folders+=("-I$prefix" "-I$prefix/include")
    done
    printf '%b\n' "$1" | g++ "${folders[@]}" -E -x c++ - >/dev/null 2>&1
}
has_header() { preprocesses "#if !__has_include(<$1>)\n#error\n#endif"; }

# is_at_least VERSION COMMAND...: compares the first number that the command prints.
is_at_least() {
    [[ $("${@:2}" 2>/dev/null) =~ [0-9]+(\.[0-9]+)* ]] && printf '%s\n' "$1" "${BASH_REMATCH[0]}" | sort -CV
}

# is_usable REQUIREMENT: looks for its files, wherever they came from.
is_usable() {
    case $1 in
        boost) preprocesses "#include <boost/version.hpp>\n#if BOOST_VERSION < 10${boost_minor_min}00\n#error\n#endif" ;;
        jdk)                      is_at_least $jdk_min "${JAVA_HOME:+$JAVA_HOME/bin/}javac" -version ;;
        g++)                      is_at_least $gcc_min g++ -dumpversion ;;
        cmake)                    is_at_least $cmake_min cmake --version ;;
        python3)                  is_at_least $python_min python3 --version ;;
        "clang-$clang" | libclang-*) is_at_least $clang "$(clang_tool clang++)" -dumpversion ;;
        clang-*)                  is_at_least $clang "$(clang_tool "${1%-*}")" --version ;;
        llvm-*)                   clang_tool llvm-symbolizer ;;
        lld-*)                    clang_tool ld.lld ;;
        python3-clang-*)          python3 -c 'import clang.cindex' ;;
        python3-venv)             python3 -c 'import ensurepip, venv' ;;
        python3-pip)              python3 -c 'import pip' ;;
        python3-matplotlib)       python3 -c 'import matplotlib' ;;
        python3-dev)              has python3-config ;;
        libbenchmark-dev)         has_header benchmark/benchmark.h ;;
        libcli11-dev)             has_header CLI/CLI.hpp ;;
        libgmock-dev)             has_header gmock/gmock.h ;;
        libgtest-dev)             has_header gtest/gtest.h ;;
        libhiredis-dev)           has_header hiredis/hiredis.h ;;
        libpcap-dev)              has_header pcap/pcap.h ;;
        libqpid-proton11-dev)     has_header proton/engine.h ;;
        libqpid-proton-cpp12-dev) has_header proton/container.hpp ;;
        librapidcheck-dev)        has_header rapidcheck.h ;;
        libspdlog-dev)            has_header spdlog/spdlog.h ;;
        libssl-dev)               has_header openssl/provider.h ;;
        liburing-dev)             has_header liburing.h ;;
        libuv1-dev)               has_header uv.h ;;
        zlib1g-dev)               has_header zlib.h ;;
        libsasl2-modules)         compgen -G '/usr/lib*/sasl2/libplain.*' || compgen -G '/usr/lib/*/sasl2/libplain.*' ;;
        amqp-specs)               [ -d /usr/share/amqp ] ;;
        googletest)               [ -d /usr/src/googletest ] ;;
        default-jre-headless)     has java ;;
        dpkg-dev)                 has dpkg-shlibdeps ;;
        golang-go)                is_at_least $go_min go version ;;
        maven)                    is_at_least $maven_min "${MVN:-mvn}" -B --version ;;
        ninja-build)              has ninja ;;
        nodejs)                   is_at_least $node_min node --version ;;
        procps)                   has ps ;;
        tinyproxy-bin)            has tinyproxy ;;
        *)                        has "$1" ;;
    esac >/dev/null 2>&1
}

# Toolchains are often installed without apt, and their versions matter.
is_toolchain() { [[ $1 =~ ^(boost|jdk|g\+\+|cmake|python3|maven|nodejs|npm|golang-go)$ ]]; }

is_present() {
    if is_toolchain "$1" || ! has_apt; then
        is_usable "$1"
    else
        is_installed "$1"
    fi
}

# offers_at_least PACKAGE VERSION: prints the package's name if apt would install that version or a later one.
offers_at_least() {
    [[ $(LC_ALL=C apt-cache policy "$1" 2>/dev/null) =~ Candidate:\ ([0-9]+:)?([0-9.]+) ]] &&
        is_at_least "$2" echo "${BASH_REMATCH[2]}" && echo "$1"
}

# package_for REQUIREMENT: fails if apt offers none that would meet it.
package_for() {
    local version
    case $1 in
        boost)     version=$(offered_version libboost-dev libboost1. -dev $boost_minor_min) &&
                       echo "libboost1.$version-dev" ;;
        jdk)       version=$(offered_version default-jdk-headless openjdk- -jdk-headless $jdk_min) &&
                       [[ -z ${JAVA_HOME:-} || $JAVA_HOME = /usr/lib/jvm/* ]] && echo "openjdk-$version-jdk-headless" ;;
        g++)       [[ ! $(LC_ALL=C apt-cache depends g++) =~ Depends:\ g\+\+-([0-9]+) || ${BASH_REMATCH[1]} -ge $gcc_min ]] &&
                       is_offered g++ && echo g++ ;;
        cmake)     offers_at_least cmake $cmake_min ;;
        python3)   offers_at_least python3 $python_min ;;
        maven)     offers_at_least maven $maven_min ;;
        golang-go) offers_at_least golang-go $go_min ;;
        nodejs)    offers_at_least nodejs $node_min ;;
        *)         is_offered "$1" && echo "$1" ;;
    esac
}

describe() {
    local name
    for name; do
        case $name in
            boost)          name="the headers of Boost 1.$boost_minor_min or later" ;;
            jdk)            name="a JDK, $jdk_min or later (in JAVA_HOME, if that is set)" ;;
            maven)          name="Maven $maven_min or later" ;;
            golang-go)      name="Go $go_min or later" ;;
            nodejs)         name="Node.js $node_min or later" ;;
            g++)            name="g++ $gcc_min or later, as the command g++ (docs/guides/install.md shows how to get it)" ;;
            cmake)          name="CMake $cmake_min or later" ;;
            python3)        name="Python $python_min or later, as the command python3" ;;
            libssl-dev)     name='libssl-dev (OpenSSL 3 or later)' ;;
        esac
        printf '\n  %s' "$name"
    done
}

# Everything builds without these, and the tests that use them are skipped.
is_optional() {
    [[ $1 =~ ^(ccache|amqp-specs|chromium|doxygen|dpkg-dev|file|libspdlog-dev|libuv1-dev|tcpdump|tinyproxy-bin)$ ||
        $1 =~ ^(python3-clang|libclang-common)- ]]
}

# report_missing REQUIREMENT...: exits unless all of them are optional.
report_missing() {
    local name required=() optional=()
    for name; do
        if is_optional "$name"; then optional+=("$name"); else required+=("$name"); fi
    done
    [ ${#optional[@]} = 0 ] || say "optional and missing; tests that need them are skipped:$(describe "${optional[@]}")"
    [ ${#required[@]} = 0 ] || die "install these first (package names are Debian's):$(describe "${required[@]}")"
}

# install_offered REQUIREMENT...: installs nothing if apt lacks one that is required.
install_offered() {
    local name package packages=() unavailable=()
    for name; do
        # If the lists have Boost, they are complete enough to give up on an optional package.
        if is_optional "$name" && is_offered libboost-dev && ! package_for "$name" >/dev/null; then continue; fi
        update_lists
        if package=$(package_for "$name"); then
            packages+=("$package")
        else
            is_optional "$name" || is_usable "$name" || unavailable+=("$name")
        fi
    done
    report_missing "${unavailable[@]}"
    [ ${#packages[@]} != 0 ] || return 0
    say "installing ${packages[*]}"
    # Without --no-remove, apt would remove another version of Boost and all that depends on it.
    as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get install -y -qq --no-remove --no-install-recommends "${packages[@]}" >&2 ||
        say "could not install them; to see why or to replace packages, run: apt-get install ${packages[*]}"
    hash -r
}

# need REQUIREMENT...: installs what is missing, or names all that it cannot install and exits.
# It downloads nothing if everything is present.
need() {
    local name missing=() unusable=()
    for name; do
        [[ " ${missing[*]} " = *" $name "* ]] || is_present "$name" || missing+=("$name")
    done
    ! can_install || install_offered "${missing[@]}"
    for name in "${missing[@]}"; do
        is_present "$name" || is_usable "$name" || unusable+=("$name")
    done
    report_missing "${unusable[@]}"
}
