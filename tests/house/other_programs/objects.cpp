// Each function passes an object with strings or vectors to the library.
#include <sluice/audit/checker.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/codec/message_writer.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/net/url.hpp>
#include <sluice/node/node.hpp>

void uses_engine() { sluice::engine::connection const connection{{}}; }

void uses_auditor() { sluice::audit::checker const checker; }

void uses_node() { sluice::node::node const node; }

bool uses_url() { return sluice::net::parse_url("amqp://host").has_value(); }

std::size_t uses_message() { return encoded_size_bound(sluice::message{}); }

bool uses_value() { return sluice::value{5}.integer() == 5 && sluice::value{} == sluice::value{}; }

void uses_writer(sluice::bytes& out) { sluice::message_writer{out}.data("hello"); }

int main() {}
