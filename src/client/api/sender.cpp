// Sender handles.
#include "client/api/unsent_reason.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/driver/user_values.hpp"
#include "codec/flatten.hpp"
#include "codec/lenient_decoding.hpp"
#include "codec/send_check.hpp"

#include <sluice/client/sender.hpp>
#include <sluice/codec/message_writer.hpp>

#include <limits>

namespace sluice::client {

namespace {

failure_ptr no_memory_for_message()
{
    return detail::make_failure(make_error_code(error::out_of_resources),
                                "out of memory while encoding the message");
}

/// Sets `durable` in the header section, which is added if there is none. [3.2.1]
failure_ptr make_durable(bytes& encoded_sections, std::uint32_t message_format)
try {
    constexpr std::uint64_t header_code = 0x70;
    header first;
    bytes_view rest{encoded_sections};
    if (message_format != 0 || (peek_descriptor(rest) == header_code && decode(rest, first)))
        return detail::refusal("sender_options::durable needs a well-formed message of format 0");
    if (first.is_durable())
        return nullptr;
    first.durable = true;
    auto changed = encoded(first);
    changed.insert(changed.end(), rest.begin(), rest.end());
    encoded_sections = std::move(changed);
    return nullptr;
} catch (std::bad_alloc const&) {
    return no_memory_for_message();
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

bool changes_messages(sender_options const& options) noexcept
{
    return options.durable || options.text_as_data;
}

/// @returns false if the send is refused, and `r` is completed
[[gnu::noinline]] bool check_and_adapt(detail::sender_core& link, detail::prepared_message& m,
                                       send_options const& options, detail::reply_ptr<outcome>& r)
{
    if (!m.refusal && detail::may_have_fault(options))
        m.refusal = detail::refusal(detail::fault_in(options));
    if (!m.refusal && link.options().durable)
        m.refusal = make_durable(m.octets, options.message_format);
    if (!m.refusal && link.options().text_as_data)
        m.refusal = make_text_data(m.octets, options.message_format);
    if (!m.refusal)
        return true;
    if (r->is_detached())
        link.note_unseen_failure(m.refusal->text);
    if (options.posts && (r->is_detached() || r->is_future()))  // The caller may never look.
        options.posts->doom_for_send(m.refusal);
    else if (options.posts)
        m.refusal = options.posts->note_failure(m.refusal);
    detail::refuse(*link.completions(), std::move(r), m.refusal);
    return false;
}

}  // namespace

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
    return send_and_wait({std::move(m.octets)}, options, false);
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
    return send_and_wait({std::move(m.octets)}, options, true);
}
outcome sender::try_send(message const& m, send_options options) const
{
    return send_and_wait(encode(m), options, true);
}
outcome sender::try_send(std::string_view text, send_options options) const
{
    return send_and_wait(encode(text), options, true);
}

void sender::wait_for_room(milliseconds timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_wait_for_room(timeout, std::move(r)); });
}
void sender::start_wait_for_room(milliseconds timeout, detail::reply_ptr<> r) const
{
    core_->limits().start_wait_for_room(timeout, std::move(r));
}

body_stream sender::stream(send_options options, std::size_t buffer_max) const
{
    if (core_->options().durable)
        detail::require_none("sender_options::durable cannot change a streamed message; use a "
                             "sender without it, and write a durable header first");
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
    auto const usual =
        !m.refusal && !detail::needs_extras(options) && !changes_messages(core_->options());
    if (usual || check_and_adapt(*core_, m, options, r))
        core_->start_send(std::move(m.octets), options, only_with_credit, std::move(r));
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
