// `sluice rabbitmq`: declare, bind, unbind, purge, delete, stat.
#include "tools/command.hpp"
#include "tools/rabbitmq/topology.hpp"

#include <memory>

namespace sluice::tools {

void add_rabbitmq(CLI::App& program, action& chosen)
{
    auto& rabbitmq =
        *program.add_subcommand("rabbitmq", "Manage queues, exchanges and bindings on RabbitMQ 4\n"
                                            "Exit status: 0 on success, 2 on an error.");
    rabbitmq.require_subcommand(1);
    auto const s = std::make_shared<topology_settings>();
    auto const add = [&](char const* name, topology_action what, char const* summary) {
        auto* const one = rabbitmq.add_subcommand(name, summary);
        s->peer.add_to(*one);
        one->remove_option(one->get_option("--link-name"));
        one->get_option("URL")->required()->description(
            "host/queues/NAME or host/exchanges/NAME; add ?vhost=NAME for a virtual host");
        one->add_flag("--json", s->json, "print the result as JSON");
        one->callback(
            [&chosen, s, what] { chosen = [s, what] { return run_topology(what, *s); }; });
        return one;
    };
    auto* const declare =
        add("declare", topology_action::declare, "Create a durable queue or exchange");
    declare->add_option("--type", s->type,
                        "of a queue: classic, quorum or stream (default: the broker's); of an "
                        "exchange: direct (default), topic, fanout or headers");
    declare->add_flag("--auto-delete", s->auto_delete,
                      "delete it when its last receiver or binding is gone");
    declare->add_flag("--internal", s->internal, "only other exchanges can publish to it");
    auto* const bind =
        add("bind", topology_action::bind, "Route from an exchange to this queue or exchange");
    auto* const unbind = add("unbind", topology_action::unbind, "Remove a binding, if it exists");
    for (auto* const one : {bind, unbind}) {
        one->add_option("--source", s->source, "name of the exchange to route from")->required();
        one->add_option("--key", s->key, "binding key, such as orders.#");
    }
    for (auto* const one : {declare, bind, unbind})
        one->add_option("--argument", s->arguments,
                        "NAME[:TYPE]=VALUE, such as x-max-length=1000; repeatable")
            ->allow_extra_args(false);
    add("purge", topology_action::purge, "Delete the ready messages of a queue");
    auto* const remove =
        add("delete", topology_action::remove, "Delete a queue with its messages, or an exchange");
    remove->add_flag("--if-empty", s->if_empty,
                     "fail if the queue has messages, or consumers that may hold some");
    remove->add_flag("--if-unused", s->if_unused, "fail if the queue has consumers");
    add("stat", topology_action::stat, "Show a queue's type, messages and consumers");
}

}  // namespace sluice::tools
