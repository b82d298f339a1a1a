// A requester's links: the receiver first, then the sender.
#include "client/api/requester_core.hpp"
#include "client/driver/management_link.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/user_values.hpp"

namespace sluice::client {

void requester::start_open(session const& on, std::string address, requester_options options,
                           detail::reply_ptr<requester> r)
{
    detail::requester_core::open(on, std::move(address), std::move(options), std::move(r));
}

namespace detail {

namespace {

/// Completes the reply link's termini for the node at `address` and for this peer.
void choose_reply_route(requester_options& o, std::string const& address, connection_core& on)
{
    auto& source = o.receiver.source;
    auto const peer = profile_of(on.remote());
    if (o.reply_to.empty() && peer.has_management_node && address == management_address) {
        auto const name = on.container().unique_name("management");
        pair_with_management(o.sender, name);
        pair_with_management(o.receiver, name);
        o.reply_to = management_reply_to;
        return;
    }
    if (o.reply_to.empty() && (address == "$cbs" || address.ends_with("/$management"))) {
        source.address = address;  // These nodes reply on the link whose target is the reply-to.
        o.reply_to = o.receiver.target.address.empty() ? on.container().unique_name("replies")
                                                       : o.receiver.target.address;
    }
    source.dynamic = o.reply_to.empty();
    if (source.dynamic || source.address.empty())
        source.address = o.reply_to;
    else if (o.receiver.target.address.empty())
        o.receiver.target.address = o.reply_to;
}

}  // namespace

/// The receiver comes first, because its address goes into each request.
void requester_core::open(session const& on, std::string address, requester_options options,
                          reply_ptr<requester> r)
{
    choose_reply_route(options, address, *on.core_->connection());
    options.sender.target.address = std::move(address);
    options.sender.require_accepted = false;  // The reply is the proof.
    auto const cancelling = step_canceller::of(r.get(), true);
    auto finish = [on, options, r = std::move(r)](std::error_code code, failure_ptr why,
                                                  receiver from, sender to) mutable {
        auto& connection = *on.core_->connection();
        requester out;
        if (!code) {
            auto made =
                std::make_shared<requester_core>(on, std::move(from), std::move(to), options);
            connection.post([made](connection_core&) { made->listen(); });
            out.core_ = make_user_pointer(std::move(made));
        }
        connection.answer(*on.core_->completions(), std::move(r), code, std::move(why),
                          std::move(out));
    };
    auto open_sender = [on, o = options.sender, finish = std::move(finish),
                        cancelling](std::error_code code, failure_ptr why, receiver from) mutable {
        if (code)
            return finish(code, std::move(why), {}, {});
        std::weak_ptr const replies = from.core_;
        auto opened = [finish = std::move(finish), from = std::move(from)](
                          std::error_code failed, failure_ptr cause, sender to) mutable {
            finish(failed, std::move(cause), std::move(from), std::move(to));
        };
        on.start_sender(std::move(o), continue_with<sender>(std::move(opened), cancelling),
                        replies);
    };
    on.start_receiver(std::move(options.receiver),
                      continue_with<receiver>(std::move(open_sender), cancelling));
}

}  // namespace detail
}  // namespace sluice::client
