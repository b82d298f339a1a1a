// Proton's peers in the TCP benchmarks. CMake builds this file against the system's Proton, and
// proton40.mk builds it against the core of Proton-C 0.40.
#include "support/peer_main.hpp"
#include "support/proton_poll.hpp"
#include "support/socket_proton_transactions.hpp"
#ifndef SLUICE_PROTON_CORE_ONLY
#include "support/proton_proactor.hpp"
#endif
#ifdef SLUICE_HAVE_PROTON_CPP
#include "support/socket_proton_cpp.hpp"
#include "support/socket_proton_cpp_features.hpp"
#endif

#include <proton/version.h>

namespace {

using namespace sluice::bench;

template <class Loop, class Side>
void play(socket_work const& w)
{
    Side side{w};
    Loop{side, w}.run();
}

void print_version(socket_work const&)
{
    print_figures({{"major", PN_VERSION_MAJOR}, {"minor", PN_VERSION_MINOR}});
}

}  // namespace

int main(int argc, char** argv)
{
    peer_roles const roles{
        {"poll version", print_version},
        {"poll receive", play<proton_poll_loop, proton_receiving>},
        {"poll send", play<proton_poll_loop, proton_sending>},
        {"poll both", play<proton_poll_loop, proton_sending_and_receiving>},
        {"transactions send", play<proton_poll_loop, proton_transacting>},
#ifndef SLUICE_PROTON_CORE_ONLY
        {"proactor receive", play<proton_proactor_loop, proton_receiving>},
        {"proactor send", play<proton_proactor_loop, proton_sending>},
#endif
#ifdef SLUICE_HAVE_PROTON_CPP
        {"cpp receive", proton_cpp_receive},
        {"cpp send", proton_cpp_send},
        {"cpp-many receive", [](socket_work const& w) { proton_cpp_serving{w}.run(); }},
        {"cpp-many send", proton_cpp_send_on_many},
        {"cpp-links send", [](socket_work const& w) { proton_cpp_sending_on_links{w}.run(); }},
        {"cpp-reconnect send", [](socket_work const& w) { proton_cpp_reconnecting{w}.run(); }},
#endif
    };
    return peer_main(argc, argv, roles);
}
