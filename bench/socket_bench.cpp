// Sluice's peers in the TCP benchmarks. bench/run starts one process for each role and compares the
// results with those of proton_peer.
#include "support/node_workloads.hpp"
#include "support/peer_main.hpp"
#include "support/socket_bare.hpp"
#include "support/socket_consumer.hpp"
#include "support/socket_engine.hpp"
#include "support/socket_features.hpp"
#include "support/socket_loops.hpp"
#include "support/socket_node.hpp"
#include "support/socket_sluice.hpp"
#include "support/socket_visitors.hpp"

int main(int argc, char** argv)
{
    using namespace sluice::bench;
    peer_roles const roles{
        {"bare receive", bare_receive},
        {"bare send", bare_send},
        {"bare-loop receive", bare_receive},
        {"bare-loop send", bare_send_each},
        {"engine receive", engine_receive},
        {"engine send", engine_send},
        {"sluice receive", sluice_receive},
        {"sluice send", sluice_send},
        {"sluice both", sluice_send_and_receive},
        {"sluice settings", sluice_settings},
        {"consumer receive", consumer_receive},
        {"consumer send", consumer_send},
        {"blocking receive", with_receiver<blocking_receive>},
        {"blocking send", with_sender<blocking_send>},
        {"settling receive", with_receiver<settling_receive>},
        {"settling send", sluice_send},
        {"coroutine receive", with_receiver<coroutine_receive>},
        {"coroutine send", with_sender<coroutine_send>},
        {"blocking-pipeline receive", sluice_receive},
        {"blocking-pipeline send", with_sender<blocking_push>},
        {"shared-pipeline receive", sluice_receive},
        {"shared-pipeline send", with_sender<shared_push>},
        {"coroutine-pipeline receive", sluice_receive},
        {"coroutine-pipeline send", with_sender<coroutine_push>},
        {"listener receive", sluice_serve},
        {"visitors send", visit_listener},
        {"reconnect send", sluice_reconnect},
        {"transactions send", sluice_transact},
        {"node embed", node_embed},
        {"node select", node_select},
        {"node fan-out", node_fan_out},
    };
    return peer_main(argc, argv, roles);
}
