// Checks of options, states and errors that come from users.
#include "client/driver/user_values.hpp"

#include "codec/wording.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/scalars.hpp>
#include <sluice/codec/validation.hpp>
#include <sluice/codec/value.hpp>
#include <sluice/net/transport.hpp>

#include <algorithm>
#include <array>
#include <set>

namespace sluice::client::detail {
namespace {

constexpr std::uint32_t frame_size_least = 512;  // [2.7.1]

bool is_symbol_text(std::string_view text)
{
    return std::ranges::all_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x80; });
}

/// The keys of `names` and `annotations` may be strings: with_symbol_keys() converts them.
enum class content : std::uint8_t { any, names, annotations, fields, described };

/// What is wrong with octets that have to be one value; empty: nothing. Null is no value.
std::string fault_in_octets(bytes_view octets, content wanted)
{
    value v;
    auto rest = octets;
    if (auto const failed = decode(rest, v))
        return "is not an encoded value: " + failed.message();
    if (!rest.empty())
        return "has " + quantity(rest.size(), "byte") + " after its value; encode one value";
    if (auto const violation = find_violation(v, "value"))
        return "is invalid: " + *violation;
    if (wanted == content::described)
        return v.get_if<described_value>() ? "" : "is not a described value";
    if (wanted == content::any || v.is_null())
        return {};
    auto const* const map = v.get_if<value_map>();
    if (!map)
        return "is not an encoded map";
    std::set<std::string_view> seen;
    for (auto const& [key, held] : *map) {
        auto const name = key.text();
        if (!name || !is_symbol_text(*name)
            || (wanted == content::fields && !key.get_if<symbol_string>()))
            return "has a key that is not a symbol: " + to_string(key);
        if (wanted == content::annotations && !name->starts_with("x-"))
            return "has the reserved key " + to_string(key) + "; start it with x-opt- [3.2.10]";
        if (!seen.insert(*name).second)
            return "has the duplicate key " + to_string(key);
    }
    return {};
}

/// Keeps the first fault of many fields.
class finder {
public:
    explicit finder(char const* of) : of_{of} {}

    bool good() const noexcept { return fault_.empty(); }
    std::string take() noexcept { return std::move(fault_); }
    void say(char const* field, std::string const& what)
    {
        if (good() && !what.empty())
            fault_ = std::string{of_} + field + (*field ? " " : "") + what;
    }
    void text(char const* field, std::string_view is)
    {
        if (good() && !sluice::detail::is_utf8(is))
            say(field, "is not UTF-8");
    }
    void name(char const* field, std::string_view is)
    {
        if (good() && !is_symbol_text(is))
            say(field, "is not ASCII, which a symbol must be");
    }
    void names(char const* field, std::vector<std::string> const& are)
    {
        for (auto const& n : are) name(field, n);
    }
    void octets(char const* field, bytes_view are, content wanted)
    {
        if (good() && !are.empty())
            say(field, fault_in_octets(are, wanted));
    }
    template <class Duration>
    void time(char const* field, Duration is)
    {
        if (good() && is < Duration{0})
            say(field, "is negative");
    }
    template <class T>
    void least(char const* field, T is, T least)
    {
        if (good() && is < least)
            say(field, "is " + std::to_string(is) + "; " + std::to_string(least) + " at least");
    }
    /// It is allocated whole, and on a thread where nobody could be told that there is no room.
    void buffer(char const* field, std::size_t is)
    {
        constexpr auto most = std::size_t{1} << 30;
        if (good() && is > most)
            say(field, "is " + std::to_string(is) + "; " + std::to_string(most) + " at most");
    }

private:
    char const* of_;
    std::string fault_;
};

/// @param decoded it, if nothing is wrong
std::string fault_in_one_state(bytes_view state, delivery_state& decoded)
{
    auto what = fault_in_octets(state, content::described);
    if (what.empty())
        if (auto const failed = decode(raw_value{state}, decoded))
            what = "is not a delivery state: " + failed.message();
    if (!what.empty())
        return what;
    finder found{"has a field that cannot be sent: "};
    if (auto const* const m = std::get_if<modified>(&decoded)) {
        found.octets("message_annotations", m->message_annotations.encoded, content::fields);
        found.octets("message_annotations", m->message_annotations.encoded, content::annotations);
    } else if (auto const* const r = std::get_if<rejected>(&decoded); r && r->error) {
        found.octets("error.info", r->error->info.encoded, content::fields);
    }
    return found.take();
}

/// Recognises the state of a send or an accept in a transaction, as `transaction` encodes it. Such
/// a state is valid, and decoding it would take a third of a send's time.
bool is_plain_transactional(bytes_view state) noexcept
{
    constexpr std::size_t head_size = 8;
    constexpr std::size_t id_most = 32;  // [4.5.4]
    if (state.size() <= head_size)
        return false;
    auto const id_size = std::to_integer<std::size_t>(state[head_size - 1]);
    if (id_size == 0 || id_size > std::min(id_most, state.size() - head_size))
        return false;
    auto const outcome = state.subspan(head_size + id_size);
    // The descriptor, a short list with its size and count, and a short binary.
    std::array<std::size_t, head_size - 1> const head{
        0x00, 0x53, 0x34, 0xc0, state.size() - 5, outcome.empty() ? 1u : 2u, 0xa0};
    return (outcome.empty() || same_bytes(outcome, encoded_accepted))
           && std::ranges::equal(state.first(head.size()), head, {},
                                 [](std::byte b) { return std::to_integer<std::size_t>(b); });
}

/// Of one in a transaction. [4.5.8]
std::string fault_in_outcome(delivery_state const& state)
{
    auto const* const in = std::get_if<transactional_state>(&state);
    if (!in || is_null(in->outcome))
        return {};
    delivery_state outcome;
    auto what = fault_in_one_state(in->outcome.encoded, outcome);
    if (what.empty() && std::holds_alternative<transactional_state>(outcome))
        what = "is a transactional-state in another one";
    return what.empty() ? what : "has an outcome that " + what;
}

/// @param of such as "sender_options::source."
void find(finder& found, char const* of, terminus const& t)
{
    finder here{of};
    here.text("address", t.address);
    here.name("expiry_policy", t.expiry_policy);
    constexpr std::string_view policies[]{"", "link-detach", "session-end", "connection-close",
                                          "never"};
    if (std::ranges::count(policies, t.expiry_policy) == 0)
        here.say("expiry_policy", "is not link-detach, session-end, connection-close or never");
    if (t.durable > terminus_durability::unsettled_state)
        here.say("durable", "is not a terminus_durability");
    here.names("capabilities", t.capabilities);
    here.octets("dynamic_node_properties", t.dynamic_node_properties, content::names);
    here.name("distribution_mode", t.distribution_mode);
    here.octets("filter", t.filter, content::names);
    here.octets("default_outcome", t.default_outcome, content::described);
    here.names("outcomes", t.outcomes);
    found.say("", here.take());
}

/// Of a sender or a receiver.
template <class Options>
void find_of_link(finder& found, Options const& o)
{
    found.text("name", o.name);
    found.time("timeout", o.timeout);
    found.names("offered_capabilities", o.offered_capabilities);
    found.names("desired_capabilities", o.desired_capabilities);
    found.octets("properties", o.properties, content::fields);
    find(found, "source.", o.source);
    find(found, "target.", o.target);
    found.octets("encoded_target", o.encoded_target, content::described);
}

void find(finder& found, reconnect_options const& o)
{
    found.time("initial_delay", o.initial_delay);
    found.time("max_delay", o.max_delay);
    found.time("give_up_after", o.give_up_after);
    found.time("keep_links", o.keep_links);
    if (!(o.jitter >= 0 && o.jitter <= 1))
        found.say("jitter", "is not from 0 to 1");
    if (!(o.factor >= 1))
        found.say("factor", "is less than 1");
}

}  // namespace

char const* tls_option_in(net::tls_client_options const& o)
{
    for (auto const& [name, set] : {std::pair{"ca_file", &o.ca_file},
                                    {"cert_file", &o.cert_file},
                                    {"key_file", &o.key_file},
                                    {"key_password", &o.key_password},
                                    {"server_name", &o.server_name}})
        if (!set->empty())
            return name;
    return o.context ? "context" : o.allow_common_name ? "allow_common_name" : nullptr;
}

bytes with_symbol_keys(bytes const& encoded_map)
{
    value decoded;
    bytes_view in{encoded_map};
    auto const* const map = decode(in, decoded) ? nullptr : decoded.get_if<value_map>();
    if (!map || std::ranges::none_of(*map, [](auto const& e) {
            return e.first.type() == value_type::string;
        }))
        return encoded_map;
    bytes out(encoded_size_bound(*map));
    out.resize(static_cast<std::size_t>(encode_annotations(*map, out.data()) - out.data()));
    return out;
}

std::string fault_in(container_options const& o)
{
    finder found{"container_options::"};
    found.text("id", o.id);
    if (o.io_executor && !*o.io_executor)
        found.say("io_executor", "is empty");
    if (o.io_executor && o.io_threads > 1)
        found.say("io_threads", "cannot be combined with io_executor");
    return found.take();
}

std::string fault_in(connection_options const& o)
{
    finder found{"connection_options::"};
    found.text("hostname", o.hostname);
    found.text("container_id", o.container_id);
    auto const* const forced = o.sasl == sasl_choice::plain ? "PLAIN" : "ANONYMOUS";
    if (o.sasl != sasl_choice::automatic && !o.sasl_mechanisms.empty()
        && std::ranges::count(o.sasl_mechanisms, forced) == 0)
        found.say("sasl_mechanisms", "excludes the mechanism that `sasl` or the URL selects");
    found.time("timeout", o.timeout);
    found.least("max_frame_size", o.max_frame_size, frame_size_least);
    found.least("outgoing_frame_max", o.outgoing_frame_max, frame_size_least);
    found.time("idle_timeout", o.idle_timeout);
    found.least("output_buffer_size", o.output_buffer_size, std::size_t{1});
    found.least("input_buffer_size", o.input_buffer_size, std::size_t{1});
    found.buffer("output_buffer_size", o.output_buffer_size);
    found.buffer("input_buffer_size", o.input_buffer_size);
    found.buffer("unsent_max", o.unsent_max);
    if (o.always_limit_unsent && o.unsent_max == 0)
        found.say("always_limit_unsent", "needs an unsent_max above 0");
    found.names("offered_capabilities", o.offered_capabilities);
    found.names("desired_capabilities", o.desired_capabilities);
    found.octets("properties", o.properties, content::fields);
    found.say("", net::check_http_options({o.proxy, o.websocket_headers}));
    if (!o.reconnect || !found.good())
        return found.take();
    finder back{"reconnect_options::"};
    find(back, *o.reconnect);
    return back.take();
}

std::string fault_in(listener_options const& o)
{
    finder found{"listener_options::"};
    found.least("connections_max", o.connections_max, std::size_t{1});
    found.time("handshake_timeout", o.handshake_timeout);
    found.time("stop_timeout", o.stop_timeout);
    found.least("password_checks_max", o.password_checks_max, std::size_t{1});
    if (auto const* const option = tls_option_in(o.connection.tls); option && !o.tls)
        found.say("connection.tls",
                  std::string{"sets "} + option
                      + ", which is a client's option; set listener_options::tls");
    if (!o.connection.proxy.url.empty() || !o.connection.websocket_headers.empty())
        found.say("connection", "sets proxy or websocket_headers, which apply to clients only");
    if (found.good())
        found.say("connection:", fault_in(o.connection));
    if (found.good())
        found.say("session:", fault_in(o.session));
    return found.take();
}

std::string fault_in(session_options const& o)
{
    finder found{"session_options::"};
    found.time("timeout", o.timeout);
    found.names("offered_capabilities", o.offered_capabilities);
    found.names("desired_capabilities", o.desired_capabilities);
    found.octets("properties", o.properties, content::fields);
    return found.take();
}

std::string fault_in(sender_options const& o)
{
    finder found{"sender_options::"};
    find_of_link(found, o);
    return found.take();
}

std::string fault_in(receiver_options const& o)
{
    finder found{"receiver_options::"};
    find_of_link(found, o);
    found.least("inbox_max", o.inbox_max, 1u);
    found.time("failure_backoff_max", o.failure_backoff_max);
    if (o.streamed && !o.position_annotation.empty())
        found.say("position_annotation", "cannot be combined with streamed");
    if (o.streamed && o.adaptive_prefetch)
        found.say("adaptive_prefetch", "cannot be combined with streamed");
    if (o.prefetch_total != 0 && !o.adaptive_prefetch)
        found.say("prefetch_total", "needs adaptive_prefetch");
    if (o.release_surplus > surplus_release::never && !o.adaptive_prefetch)
        found.say("release_surplus", "needs adaptive_prefetch");
    found.least("prefetch_max", o.prefetch_max, 1u);
    if (o.streamed)
        found.least("stream_buffer_max", o.stream_buffer_max, std::size_t{1});
    return found.take();
}

std::string fault_in(send_options const& o)
{
    finder found{"send_options::"};
    if (o.tag.size() > tag_most)
        found.say("tag", "has " + std::to_string(o.tag.size()) + " bytes; "
                             + std::to_string(tag_most) + " at most");
    found.time("timeout", o.timeout);
    found.time("total_timeout", o.total_timeout);
    if (found.good())
        found.say("", fault_in_state("state", o.state));
    return found.take();
}

std::string prepare_to_send(amqp_error& e)
{
    e.description = as_utf8(std::move(e.description));
    finder found{"amqp_error::"};
    found.name("condition", e.condition);
    found.octets("info", e.info, content::fields);
    return found.take();
}

std::string fault_in(modification const& m)
{
    finder found{"modification::"};
    found.octets("message_annotations", m.message_annotations, content::annotations);
    return found.take();
}

std::string fault_in_state(char const* field, bytes_view state)
{
    if (state.empty() || same_bytes(state, encoded_accepted) || is_plain_transactional(state))
        return {};
    delivery_state decoded;
    auto what = fault_in_one_state(state, decoded);
    if (what.empty())
        what = fault_in_outcome(decoded);
    return what.empty() ? what : std::string{field} + ' ' + what;
}

std::string fault_in_host(std::string_view host)
{
    return sluice::detail::is_utf8(host) ? "" : "the host of the URL is not UTF-8";
}

failure_ptr refusal(std::string fault)
{
    return fault.empty()
               ? nullptr
               : make_failure(make_error_code(sluice::error::invalid_argument), std::move(fault));
}

void require_none(std::string const& fault)
{
    if (!fault.empty())
        net::throw_error(make_error_code(sluice::error::invalid_argument), fault);
}

std::string as_utf8(std::string text)
{
    if (!sluice::detail::is_utf8(text))
        std::ranges::replace_if(
            text, [](char c) { return static_cast<unsigned char>(c) >= 0x80; }, '?');
    return text;
}

}  // namespace sluice::client::detail
