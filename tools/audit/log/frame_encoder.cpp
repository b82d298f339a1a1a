// The fields of each performative.
#include "tools/audit/log/frame_encoder.hpp"

#include "tools/audit/log/fields.hpp"
#include "tools/audit/log/scan.hpp"

#include <sluice/codec/frame.hpp>
#include <sluice/codec/writer.hpp>

#include <algorithm>
#include <limits>
#include <list>
#include <vector>

namespace sluice::tools::frame_log {
namespace {

/// Broker-J prints the conditions of the standard without their namespace.
std::string full_condition(std::string const& name, line_kind kind)
{
    constexpr std::array<std::array<std::string_view, 2>, 5> namespaces{{
        {"amqp:", " internal-error not-found unauthorized-access decode-error not-allowed "
                  "resource-limit-exceeded invalid-field not-implemented resource-locked "
                  "precondition-failed resource-deleted illegal-state frame-size-too-small "},
        {"amqp:connection:", " framing-error socket-error "},
        {"amqp:session:", " window-violation errant-link handle-in-use unattached-handle "},
        {"amqp:link:", " detach-forced transfer-limit-exceeded message-size-exceeded stolen "},
        {"amqp:transaction:", " unknown-id "},
    }};
    for (auto const& [prefix, names] : namespaces)
        if (names.find(" " + name + " ") != npos && name.find(' ') == npos)
            return std::string{prefix} + name;
    if (name == "redirect")
        return kind == line_kind::close ? "amqp:connection:redirect" : "amqp:link:redirect";
    if (name == "connection-forced" || name == "transaction-rollback"
        || name == "transaction-timeout")
        return "amqp:" + std::string{name}.replace(name.find('-'), 1, ":");
    return name;
}

bool is_symbol_part(char c) noexcept { return is_name_part(c) || is_digit(c) || c == ':'; }

/// The text of a property such as `product`, in any format's notation for a map.
std::string_view property_value(std::string_view map, std::string_view key) noexcept
{
    for (auto at = map.find(key, 1); at != npos; at = map.find(key, at + 1)) {
        auto rest = map.substr(at + key.size());
        take(rest, "\"");
        if (std::string_view{"{[ ,:\""}.find(map[at - 1]) != npos
            && (take(rest, "=") || take(rest, ":")))
            return trimmed(rest.substr(0, rest.find_first_of(",]}")));
    }
    return {};
}

/// Whether `rest` shows that the bracket before it belongs to a value, and does not end the frame.
bool fields_go_on(log_format const& format, std::string_view rest, bool has_payload) noexcept
{
    if (rest.starts_with(format.separator))
        return true;
    if (has_payload || format.quote == '"' || rest.find(format.closer) == npos)
        return false;
    for (auto at = rest.find(format.separator); at != npos; at = rest.find(format.separator)) {
        rest = trimmed(rest.substr(at + 1));
        if (!take_while(rest, is_name_part).empty() && rest.starts_with(format.assignment))
            return true;
    }
    return false;
}

class frame_encoder {
public:
    frame_encoder(frame_line const& line, bool from_client)
        : line_{line}, format_{*line.format}, from_client_{from_client}
    {
    }

    std::optional<bytes> run();

private:
    template <class T>
    field_list fields_of(composite_text const& text)
    {
        return {format_, text, field_names<T>, failed_};
    }
    template <class T>
    field_list performative_fields()
    {
        return fields_of<T>(performative_text());
    }
    /// Keeps an encoding for as long as the frame refers to it.
    template <class T>
    raw_value keep(T const& value)
    {
        return {kept_bytes_.emplace_back(encoded(value))};
    }
    std::string_view text(std::string_view value)
    {
        return kept_texts_.emplace_back(logged_text(format_, value));
    }
    bytes_view binary(std::string_view value)
    {
        return kept_bytes_.emplace_back(logged_binary(format_, value));
    }
    template <class T = std::uint32_t>
    std::optional<T> number(field_list const& f, std::string_view name) const
    {
        auto const value = f.number(name, std::numeric_limits<T>::max());
        return value ? std::optional{static_cast<T>(*value)} : std::nullopt;
    }
    /// For an optional field that is all but always present.
    template <class T>
    std::optional<T> usual(field_list const& f, std::string_view name) const
    {
        auto const value = number(f, name);
        return value || format_.zero == zeros::omitted ? std::optional{T{value.value_or(0)}}
                                                       : std::nullopt;
    }
    /// For an optional field that is all but never zero.
    template <class T>
    std::optional<T> unless_doubtful(std::optional<T> value) const
    {
        return format_.zero != zeros::exact && value == T{} ? std::nullopt : value;
    }
    std::uint32_t mandatory(field_list const& f, std::string_view name);
    sluice::role role_of(field_list const& f);

    std::string_view delimited_fields();
    composite_text performative_text();
    symbols symbol_list(std::string_view value);
    std::optional<error_view> error_of(std::string_view value);
    std::string_view state_name(composite_text const& state);
    raw_value state_of(std::string_view value, bool nested = false);
    raw_value source_of(std::string_view value);
    raw_value target_of(std::string_view value);

    open read_open();
    begin read_begin();
    attach read_attach();
    flow read_flow();
    transfer read_transfer();
    disposition read_disposition();
    detach read_detach();
    void append_sasl_frame(bytes& out);

    frame_line const& line_;
    log_format const& format_;
    bool from_client_;
    bool failed_ = false;
    bool cut_ = false;  // the line ends before a field that matters
    std::list<bytes> kept_bytes_;
    std::list<std::string> kept_texts_;
    std::vector<symbol> symbols_;
};

std::uint32_t frame_encoder::mandatory(field_list const& f, std::string_view name)
{
    auto const value = usual<std::uint32_t>(f, name);
    failed_ |= !value;
    return value.value_or(0);
}

sluice::role frame_encoder::role_of(field_list const& f)
{
    auto const text = f["role"];
    failed_ |= text.empty() && format_.zero != zeros::omitted;
    if (spells(text, "sender") || spells(text, "receiver"))
        return sluice::role{spells(text, "receiver")};
    return sluice::role{f.flag("role").value_or(false)};
}

/// The fields, without the payload and whatever else follows them.
std::string_view frame_encoder::delimited_fields()
{
    auto text = line_.fields;
    bool const is_transfer = line_.kind == line_kind::transfer;
    if (format_.bare_performative) {
        auto const size = is_transfer ? text.rfind(" (") : npos;
        bool const has_payload =
            is_transfer && text.find(" tag=") != npos && text.find(" aborted=") == npos;
        cut_ = (size == npos ? has_payload : text.find(')', size) == npos)
               || ends_inside_field(format_, text.substr(0, size));
        return text.substr(0, size);
    }
    text.remove_prefix(std::min(text.find(format_.opener), text.size()));
    auto end = closing_bracket(format_, text);
    bool const has_bare_data = is_sasl_frame(line_.kind) || is_transfer;
    if (has_bare_data && format_.quote != '"' && format_.binary == binary_style::escaped) {
        std::array const before_payload{format_.closer, ' ', '('};  // data may hold brackets
        end = std::min(text.find({before_payload.data(), before_payload.size()}),
                       text.rfind(format_.closer));
    }
    cut_ = end == npos || fields_go_on(format_, text.substr(end + 1), is_transfer);
    return text.substr(0, end).substr(std::min<std::size_t>(text.size(), 1));
}

/// A line that was cut and joined with another frame must not show that frame's data as its text.
composite_text frame_encoder::performative_text()
{
    composite_text out{format_, {}};
    out.fields = delimited_fields();
    bool const is_frequent = line_.kind == line_kind::flow || line_.kind == line_kind::transfer
                             || line_.kind == line_kind::disposition;
    if (is_frequent && out.fields.find("ejected") == npos)
        return out;  // it has no text
    if (auto const other = find_frame(out.fields); other != npos) {
        failed_ |= cut_;
        cut_ = true;
        out.fields = out.fields.substr(0, other);
    }
    return out;
}

symbols frame_encoder::symbol_list(std::string_view value)
{
    constexpr std::size_t symbols_max = 32;
    if (auto const list = value.find('['); list != npos)
        value.remove_prefix(list);
    while (symbols_.size() != symbols_max) {
        take_while(value, [](char c) { return !is_symbol_part(c) || c == ':'; });
        if (value.empty())
            break;
        symbols_.emplace_back(take_while(value, is_symbol_part));
    }
    symbols out;
    out.items = symbols_;
    return out;
}

std::optional<error_view> frame_encoder::error_of(std::string_view value)
{
    if (value.empty())
        return std::nullopt;
    std::string_view condition;
    std::string_view description;
    if (format_.bare_performative) {  // condition "description" {info}
        condition = take_while(value, [](char c) { return c != ' '; });
        if (take(value, " ") && value.starts_with('"'))
            description = value.substr(0, value.find("\" {"));
    } else {
        auto const f = fields_of<error_view>({format_, value});
        condition = f["condition"];
        description = f["description"];
        if (cut_ && !condition.empty()) {  // the condition is whole if anything follows it
            condition = condition.substr(0, condition.find(format_.separator));
            bool const is_quoted = std::ranges::count(condition, '"') == 2;
            cut_ = !is_quoted && condition.data() + condition.size() == value.data() + value.size();
        }
    }
    auto& name = kept_texts_.emplace_back(logged_text(format_, condition));
    std::replace_if(name.begin(), name.end(), [](unsigned char c) { return c >= 0x80; }, '?');
    if (format_.short_conditions)
        name = full_condition(name, line_.kind);
    failed_ |= name.empty();
    error_view out{.condition = symbol{name}};
    if (!description.empty()) {
        out.description = text(description);
        cut_ = false;  // a description may have several lines, and Proton-C shortens a long one
    }
    return out;
}

/// Without a name, the type of the first field tells the state.
std::string_view frame_encoder::state_name(composite_text const& state)
{
    if (!state.positional)
        return spells(state.name, "txn-state") ? "transactional-state" : state.name;
    if (state.fields.empty())
        return "accepted";
    if (state.fields.starts_with('[') || state.fields == "null")
        return "rejected";
    if (state.fields.starts_with('{'))
        return state.fields.ends_with('}') && line_.kind == line_kind::disposition
                   ? "declared"
                   : "transactional-state";
    return is_digit(state.fields.front()) ? "received" : "modified";
}

/// A state that is not known, such as `received`, is left out.
raw_value frame_encoder::state_of(std::string_view value, bool nested)
{
    composite_text const state{format_, value};
    auto const name = state_name(state);
    if (spells(name, "accepted"))
        return {encoded_accepted};
    if (spells(name, "released"))
        return keep(delivery_state{released{}});
    if (spells(name, "rejected"))
        return keep(delivery_state{rejected{error_of(fields_of<rejected>(state)["error"])}});
    if (spells(name, "modified")) {
        auto const f = fields_of<modified>(state);
        return keep(
            delivery_state{modified{f.flag("delivery-failed"), f.flag("undeliverable-here")}});
    }
    if (spells(name, "declared"))
        return keep(delivery_state{declared{binary(fields_of<declared>(state)["txn-id"])}});
    if (spells(name, "transactional-state") && !nested) {
        auto const f = fields_of<transactional_state>(state);
        return keep(
            delivery_state{transactional_state{binary(f["txn-id"]), state_of(f["outcome"], true)}});
    }
    return {};
}

raw_value frame_encoder::source_of(std::string_view value)
{
    if (value.empty())
        return {};
    auto const f = fields_of<source>({format_, value});
    return keep(source{.address = f.has("address") ? keep(text(f["address"])) : raw_value{},
                       .default_outcome = state_of(f["default-outcome"]),
                       .outcomes = symbol_list(f["outcomes"])});
}

raw_value frame_encoder::target_of(std::string_view value)
{
    if (value.empty())
        return {};
    composite_text const terminus{format_, value};
    if (spells(terminus.name, "coordinator")
        || (terminus.positional && value.find("amqp:local-transactions") != npos))
        return keep(coordinator{});
    auto const f = fields_of<target>(terminus);
    return keep(target{.address = f.has("address") ? keep(text(f["address"])) : raw_value{}});
}

open frame_encoder::read_open()
{
    auto const f = performative_fields<open>();
    cut_ &=
        !f.has("offered-capabilities") && !f.has("desired-capabilities") && !f.has("properties");
    open out{.container_id = text(f["container-id"]), .idle_time_out = number(f, "idle-time-out")};
    out.max_frame_size = unless_doubtful(number(f, "max-frame-size")).value_or(out.max_frame_size);
    out.channel_max =
        unless_doubtful(number<std::uint16_t>(f, "channel-max")).value_or(out.channel_max);
    auto& properties = kept_bytes_.emplace_back();
    map_writer writer{properties};
    for (std::string_view const key : {"product", "version"})
        if (auto const value = property_value(f["properties"], key); !value.empty())
            writer.add(symbol{key}, text(value));
    writer.finish();
    out.properties = {properties};
    return out;
}

begin frame_encoder::read_begin()
{
    auto const f = performative_fields<begin>();
    begin out{.remote_channel = unless_doubtful(number<std::uint16_t>(f, "remote-channel")),
              .next_outgoing_id = transfer_id{mandatory(f, "next-outgoing-id")},
              .incoming_window = mandatory(f, "incoming-window"),
              .outgoing_window = mandatory(f, "outgoing-window")};
    if (format_.zero != zeros::exact && !out.remote_channel && !from_client_)
        out.remote_channel = 0;
    out.handle_max.value = unless_doubtful(number(f, "handle-max")).value_or(out.handle_max.value);
    return out;
}

attach frame_encoder::read_attach()
{
    static constexpr std::array empty_map{std::byte{0xc1}, std::byte{1}, std::byte{0}};
    auto const f = performative_fields<attach>();
    cut_ &=
        !f.has("offered-capabilities") && !f.has("desired-capabilities") && !f.has("properties");
    auto const sender_mode = f.choice("snd-settle-mode", {"unsettled", "settled", "mixed"});
    auto const receiver_mode = f.choice("rcv-settle-mode", {"first", "second"});
    return {.name = text(f["name"]),
            .handle = {mandatory(f, "handle")},
            .role = role_of(f),
            .snd_settle_mode = sender_settle_mode{unless_doubtful(sender_mode).value_or(2)},
            .rcv_settle_mode = receiver_settle_mode{receiver_mode.value_or(0)},
            .source = source_of(f["source"]),
            .target = target_of(f["target"]),
            .unsettled = f.has("unsettled") ? raw_value{empty_map} : raw_value{},
            .initial_delivery_count = usual<sequence_number>(f, "initial-delivery-count")};
}

flow frame_encoder::read_flow()
{
    auto const f = performative_fields<flow>();
    flow out{.next_incoming_id = usual<transfer_id>(f, "next-incoming-id"),
             .incoming_window = mandatory(f, "incoming-window"),
             .next_outgoing_id = transfer_id{mandatory(f, "next-outgoing-id")},
             .outgoing_window = mandatory(f, "outgoing-window"),
             .drain = f.flag("drain").value_or(false),
             .echo = f.flag("echo").value_or(false)};
    constexpr std::array link_fields{"handle", "delivery-count", "link-credit", "available"};
    if (out.drain || std::any_of(link_fields.begin(), link_fields.end(), [&](char const* name) {
            return unless_doubtful(number(f, name)).has_value();
        })) {
        out.handle = usual<handle>(f, "handle");
        out.delivery_count = usual<sequence_number>(f, "delivery-count");
        out.link_credit = usual<std::uint32_t>(f, "link-credit");
        out.available = number(f, "available");
    }
    return out;
}

transfer frame_encoder::read_transfer()
{
    auto const f = performative_fields<transfer>();
    transfer out{.handle = {mandatory(f, "handle")},
                 .settled = f.flag("settled"),
                 .more = f.flag("more").value_or(false),
                 .state = state_of(f["state"]),
                 .resume = f.flag("resume").value_or(false),
                 .aborted = f.flag("aborted").value_or(false)};
    if (auto const mode = unless_doubtful(f.choice("rcv-settle-mode", {"first", "second"})))
        out.rcv_settle_mode = receiver_settle_mode{*mode};
    // Only the tag shows whether a doubtful zero is the id of a first frame.
    if (f.has("delivery-tag") || unless_doubtful(number(f, "delivery-id")))
        out.delivery_id = usual<delivery_number>(f, "delivery-id");
    if (f.has("delivery-tag"))
        out.delivery_tag = binary(f["delivery-tag"]);
    out.message_format = unless_doubtful(number(f, "message-format"));
    return out;
}

disposition frame_encoder::read_disposition()
{
    auto const f = performative_fields<disposition>();
    disposition out{.role = role_of(f),
                    .first = delivery_number{mandatory(f, "first")},
                    .settled = f.flag("settled").value_or(false),
                    .state = state_of(f["state"])};
    if (auto const last = unless_doubtful(number(f, "last")))
        out.last = delivery_number{*last};
    return out;
}

detach frame_encoder::read_detach()
{
    auto const f = performative_fields<detach>();
    return {.handle = {mandatory(f, "handle")},
            .closed = f.flag("closed").value_or(false),
            .error = error_of(f["error"])};
}

void frame_encoder::append_sasl_frame(bytes& out)
{
    switch (line_.kind) {
    case line_kind::sasl_mechanisms: {
        auto const offered =
            symbol_list(performative_fields<sasl_mechanisms>()["sasl-server-mechanisms"]);
        failed_ |= offered.items.empty();
        return append(out, sasl_mechanisms{offered});
    }
    case line_kind::sasl_init: {
        auto const f = performative_fields<sasl_init>();
        auto value = f["mechanism"];
        take(value, ":");
        take(value, "\"");
        cut_ &= !f.has("initial-response");
        // One word only, in case the field with the password was not recognised.
        auto const mechanism = take_while(value, is_symbol_part);
        failed_ |= mechanism.empty();
        return append(out, sasl_init{.mechanism = symbol{mechanism}});
    }
    case line_kind::sasl_challenge: return append(out, sasl_challenge{});
    case line_kind::sasl_response: return append(out, sasl_response{});
    default:
        auto const code = performative_fields<sasl_outcome>().choice(
            "code", {"ok", "auth", "sys", "sys-perm", "sys-temp"});
        failed_ |= !code && format_.zero != zeros::omitted;
        return append(out, sasl_outcome{.code = sasl_code{code.value_or(0)}});
    }
}

std::optional<bytes> frame_encoder::run()
{
    bytes out(frame_header_size);
    switch (line_.kind) {
    case line_kind::heartbeat: break;
    case line_kind::open: append(out, read_open()); break;
    case line_kind::begin: append(out, read_begin()); break;
    case line_kind::attach: append(out, read_attach()); break;
    case line_kind::flow: append(out, read_flow()); break;
    case line_kind::transfer: append(out, read_transfer()); break;
    case line_kind::disposition: append(out, read_disposition()); break;
    case line_kind::detach: append(out, read_detach()); break;
    case line_kind::end: append(out, end{error_of(performative_fields<end>()["error"])}); break;
    case line_kind::close:
        append(out, close{error_of(performative_fields<close>()["error"])});
        break;
    default: append_sasl_frame(out); break;
    }
    if (failed_ || cut_)
        return std::nullopt;
    bool const sasl = is_sasl_frame(line_.kind);
    bool const has_channel = !sasl && line_.kind != line_kind::heartbeat;
    write_frame_header(out.data(), static_cast<std::uint32_t>(out.size()),
                       sasl ? frame_type::sasl : frame_type::amqp,
                       has_channel ? *line_.channel : std::uint16_t{0});
    return out;
}

}  // namespace

std::optional<bytes> encode_logged_frame(frame_line const& line, bool from_client)
{
    return frame_encoder{line, from_client}.run();
}

}  // namespace sluice::tools::frame_log
