// Sender handles.
#include "client/api/library_send.hpp"
#include "client/api/unsent_reason.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/driver/user_values.hpp"
#include "client/state/split_payload.hpp"
#include "codec/flatten.hpp"
#include "codec/lenient_decoding.hpp"
#include "codec/send_check.hpp"
#include "codec/split_encoding.hpp"

#include <sluice/client/sender.hpp>
#include <sluice/codec/message_writer.hpp>

#include <limits>
#include <utility>

namespace sluice::client {

namespace {

failure_ptr no_memory_for_message()
{
    return detail::make_failure(make_error_code(error::out_of_resources),
                                "out of memory while encoding the message");
}

/// Replaces a body that is one string by a data section. [3.2.6]
failure_ptr make_text_data(bytes& encoded_sections, std::uint32_t message_format)
try {
    message_view view;
    if (message_format != 0 || decode_leniently(encoded_sections, view))
        return detail::refusal(
            "sender_options::text_as_data needs a well-formed message of format 0");
    auto const text = as<std::string_view>(view.value());
    if (!text)
        return nullptr;
    auto const body =
        encoded_sections.begin() + (view.encoded_body.data() - encoded_sections.data());
    bytes changed(encoded_sections.begin(), body);
    message_writer{changed}.data(std::as_bytes(std::span{*text}));
    changed.insert(changed.end(), body + std::ssize(view.encoded_body), encoded_sections.end());
    encoded_sections = std::move(changed);
    return nullptr;
} catch (std::bad_alloc const&) {
    return no_memory_for_message();
}

/// @pre plain_content_of(m) is not empty
void move_content(message& m, detail::message_tail& to)
{
    auto* const single = std::get_if<value>(&m.body);
    if (!single) {
        to.moved.swap(std::get<data_body>(m.body).sections.front());
    } else if (auto* const binary = single->get_if<bytes>()) {
        to.moved.swap(*binary);
    } else {
        auto text = std::make_shared<std::string const>(std::move(*single->get_if<std::string>()));
        to.shared = std::as_bytes(std::span{*text});
        to.owner = std::move(text);
    }
}

[[gnu::noinline]] detail::prepared_message encode_around_content(message&& m)
try {
    detail::prepared_message out;
    if (auto violation = find_send_violation(m)) {
        out.refusal = detail::refusal(std::move(*violation));
    } else {
        encode_before_content(m, static_cast<std::uint32_t>(plain_content_of(m).size()),
                              out.octets);
        move_content(m, out.tail);
    }
    return out;
} catch (std::bad_alloc const&) {
    return {.refusal = no_memory_for_message()};
}

bool has_tail(detail::prepared_message const& m) noexcept
{
    return !m.tail.shared.empty() || !m.tail.moved.empty();
}

void arrange_parts(detail::sender_core const& link, detail::prepared_message& m)
try {
    detail::arrange(m.octets, m.tail);
    if (link.options().text_as_data)
        detail::join(m.octets, m.tail);
} catch (std::bad_alloc const&) {
    m.refusal = no_memory_for_message();
}

[[gnu::noinline]] void check_and_adapt(detail::sender_core const& link, detail::prepared_message& m,
                                       send_options const& options)
{
    if (has_tail(m))
        arrange_parts(link, m);
    if (!m.refusal && detail::may_have_fault(options))
        m.refusal = detail::refusal(detail::fault_in(options));
    if (!m.refusal && link.options().text_as_data)
        m.refusal = make_text_data(m.octets, options.message_format);
}

constexpr char const* cannot_be_durable =
    "sender_options::durable = true needs a well-formed message of format 0";

/// @returns false if `m` cannot be sent
inline bool choose_header(detail::sender_core const& link, detail::prepared_message& m,
                          send_options const& options, detail::leading_header& header)
{
    auto const wanted = detail::durability_of(
        link.options(), options.settled || m.is_request_or_reply, options.message_format);
    auto const is_readable =
        options.message_format == 0
        && detail::make_durable(m.octets, wanted, header) == detail::message_start::read;
    return !m.refusal && (is_readable || wanted != detail::durability::always);
}

[[gnu::cold]] [[gnu::noinline]] void refuse_send(detail::sender_core& link, failure_ptr why,
                                                 send_options const& options,
                                                 detail::reply_ptr<outcome> r)
{
    if (!why)
        why = detail::refusal(cannot_be_durable);
    if (r->is_detached())
        link.note_unseen_failure(why->text);
    if (options.posts && (r->is_detached() || r->is_future()))  // The caller may never look.
        options.posts->doom_for_send(why);
    else if (options.posts)
        why = options.posts->note_failure(why);
    detail::refuse(*link.completions(), std::move(r), why);
}

}  // namespace

failure_ptr detail::load_message(sender_core const& link, prepared_message&& m, send_call& call)
{
    send_options const defaults;
    if (has_tail(m) || link.options().text_as_data)
        check_and_adapt(link, m, defaults);
    if (!choose_header(link, m, defaults, call.header))
        return m.refusal ? m.refusal : refusal(cannot_be_durable);
    call.payload = std::move(m.octets);
    if (!m.tail.shared.empty())
        call.add_tail(std::move(m.tail));
    return nullptr;
}

detail::prepared_message sender::encode(message&& m)
{
    if (plain_content_of(m).size() <= detail::copied_body_max || !m.footer.empty())
        return encode(std::as_const(m));
    return encode_around_content(std::move(m));
}

detail::prepared_message sender::encode(message const& m)
try {
    detail::prepared_message out;
    if (auto violation = find_send_violation(m))
        out.refusal = detail::refusal(std::move(*violation));
    else
        sluice::encode(m, out.octets);
    return out;
} catch (std::bad_alloc const&) {
    return {.refusal = no_memory_for_message()};
}

detail::prepared_message sender::encode(std::string_view text)
try {
    if (text.size() > std::numeric_limits<std::uint32_t>::max())
        return {.refusal = detail::refusal("the body is a string of 4 GiB or more; stream it")};
    if (!sluice::detail::is_utf8(text))
        return {
            .refusal = detail::refusal(
                "the body is a string that is not valid UTF-8; send binary data as sluice::bytes")};
    detail::prepared_message out;
    out.octets.reserve(text.size() + 8);
    message_writer{out.octets}.value(text);
    return out;
} catch (std::bad_alloc const&) {
    return {.refusal = no_memory_for_message()};
}

outcome sender::send_and_wait(detail::prepared_message m, send_options const& options,
                              bool only_with_credit) const
{
    return detail::wait_for<outcome>([&](detail::reply_ptr<outcome> r) {
        start_send(std::move(m), options, only_with_credit, std::move(r));
    });
}

outcome sender::send(encoded_message m, send_options options) const
{
    return send_and_wait(encode(std::move(m)), options, false);
}
outcome sender::send(message&& m, send_options options) const
{
    return send_and_wait(encode(std::move(m)), options, false);
}
outcome sender::send(message const& m, send_options options) const
{
    return send_and_wait(encode(m), options, false);
}
outcome sender::send(std::string_view text, send_options options) const
{
    return send_and_wait(encode(text), options, false);
}
outcome sender::try_send(encoded_message m, send_options options) const
{
    return send_and_wait(encode(std::move(m)), options, true);
}
outcome sender::try_send(message&& m, send_options options) const
{
    return send_and_wait(encode(std::move(m)), options, true);
}
outcome sender::try_send(message const& m, send_options options) const
{
    return send_and_wait(encode(m), options, true);
}
outcome sender::try_send(std::string_view text, send_options options) const
{
    return send_and_wait(encode(text), options, true);
}

void sender::wait_for_room(any_duration timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_wait_for_room(timeout, std::move(r)); });
}
void sender::start_wait_for_room(milliseconds timeout, detail::reply_ptr<> r) const
{
    core_->limits().start_wait_for_room(timeout, std::move(r));
}

body_stream sender::stream(send_options options, std::size_t buffer_max) const
{
    if (core_->options().durable == true && options.message_format != 0)
        detail::require_none(cannot_be_durable);
    if (core_->options().text_as_data)
        detail::require_none("sender_options::text_as_data cannot change a streamed message; use a "
                             "sender without it, and write data sections");
    if (detail::may_have_fault(options))
        detail::require_none(detail::fault_in(options));
    return core_->start_stream(options, buffer_max);
}

std::string const& sender::name() const noexcept { return core_->name(); }
remote_attach sender::remote() const { return core_->remote(); }
std::string sender::address() const { return core_->address(); }
std::uint32_t sender::credit() const noexcept { return core_->credit(); }
std::size_t sender::outstanding() const noexcept { return core_->outstanding(); }
std::size_t sender::outstanding_bytes() const noexcept
{
    return core_->limits().outstanding_bytes();
}
sender_counters sender::counters() const noexcept { return core_->counters(); }
notifications<send_result> sender::outcomes() const
{
    return notifications<send_result>{core_->results()};
}
notifications<detach_notice> sender::detached() const
{
    return notifications<detach_notice>{core_->detaches()};
}
failure_ptr sender::error() const { return core_->failure(); }
executor const& sender::get_executor() const noexcept
{
    return core_->completions()->get_executor();
}

SLUICE_FLATTEN void sender::start_send(detail::prepared_message&& m, send_options const& options,
                                       bool only_with_credit, detail::reply_ptr<outcome> r) const
{
    auto const is_plain =
        !has_tail(m) && !detail::needs_extras(options) && !core_->options().text_as_data;
    if (!is_plain) [[unlikely]]
        check_and_adapt(*core_, m, options);
    detail::leading_header header;
    if (!choose_header(*core_, m, options, header)) [[unlikely]]
        return refuse_send(*core_, std::move(m.refusal), options, std::move(r));
    if (!is_plain) [[unlikely]]
        return core_->start_send(std::move(m), header, options, only_with_credit, std::move(r));
    core_->start_plain_send({.reply = std::move(r),
                             .payload = std::move(m.octets),
                             .settled = options.settled,
                             .only_with_credit = only_with_credit,
                             .header = header});
}

void sender::start_close(amqp_error why, detail::reply_ptr<> r) const
{
    if (auto const unfit = detail::refusal(detail::prepare_to_send(why)))
        return detail::refuse(*core_->completions(), std::move(r), unfit);
    detail::warn_if_unsent(why, core_->core().container(), "sender::close()");
    core_->start_close(std::move(why), std::move(r));
}

void sender::close() const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_close({}, std::move(r)); });
}

void sender::close(amqp_error why) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_close(std::move(why), std::move(r)); });
}

}  // namespace sluice::client
