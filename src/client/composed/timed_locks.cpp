// Reaches a receiver's credit and deliveries on its strand.
#include "client/composed/timed_locks.hpp"

#include "client/driver/receiver_core.hpp"
#include "codec/lenient_decoding.hpp"

namespace sluice::client::detail {
namespace {

/// Completes after `f` has run on the strand, or without that if the connection has ended.
composed<> in_turn_of(std::shared_ptr<receiver_core> link, std::function<void()> f)
{
    auto const start = [link, f](reply_ptr<> r) {
        link->core().submit(
            std::move(r),
            [link, f](connection_core&, reply_ptr<> done) {
                f();
                link->complete(std::move(done), {}, nullptr);
            },
            [link](reply_ptr<> done) { link->complete(std::move(done), {}, nullptr); });
    };
    co_await initiate<>(link->completions()->get_executor(), default_token{}, start);
}

/// A reference that, unlike a handle, does not keep the link open.
std::shared_ptr<receiver_core> core_without_handle(receiver const& of)
{
    return std::static_pointer_cast<receiver_core>(receiver_core::of(of).shared_from_this());
}

bool awaits_outcome(delivery_core const& d) { return d.incoming && !d.settled && !d.answered; }

held_deliveries::arrival arrival_of(delivery_core const& d)
{
    auto const tag = d.tag.view();
    held_deliveries::arrival out{.id = d.key, .tag = {tag.begin(), tag.end()}};
    if (message_view sections; !decode_leniently(d.visible_body(), sections)) {
        auto const annotations = sections.message_annotations.encoded;
        out.message_annotations.assign(annotations.begin(), annotations.end());
    }
    return out;
}

}  // namespace

void expect_azure(connection const& on)
{
    connection_core::of(on).post([](connection_core& core) { core.expect_azure(); });
}

bool has_azure_login(connection const& on)
{
    return connection_core::of(on).credentials().has_seen_azure();
}

composed<> request_on_demand(receiver link, std::uint32_t unsettled_max, milliseconds round_trip)
{
    auto const core = core_without_handle(link);
    std::function<void()> const change = [core, unsettled_max, round_trip] {
        core->request_on_demand(unsettled_max, round_trip);
    };
    co_await in_turn_of(core, change);
}

held_deliveries::held_deliveries(receiver const& of) : link_{core_without_handle(of)} {}

composed<held_deliveries::listing> held_deliveries::list(key first_new) const
{
    auto const found = std::make_shared<listing>();
    std::function<void()> const collect = [link = link_, found, first_new] {
        link->unsettled().for_each([&](delivery_ref const& d) {
            if (!awaits_outcome(*d))
                return;
            found->all.push_back(d->key);
            if (d->key >= first_new)
                found->added.push_back(arrival_of(*d));
        });
    };
    if (link_->unsettled().count() > 0)
        co_await in_turn_of(link_, collect);
    co_return std::move(*found);
}

void held_deliveries::drop(key id, std::string warning) const
{
    link_->core().post([self = *this, id, warning = std::move(warning)](connection_core&) {
        auto const d = self.link_->unsettled().find(id);
        if (!d || !awaits_outcome(*d))
            return;
        self.link_->unsettled().on_withdrawn(d);
        self.link_->on_traffic();
        self.link_->warn("lost locks", ": " + warning);
    });
}

void held_deliveries::warn(std::string const& text) const
{
    link_->warn("lock renewals", ": " + text);
}

remote_attach held_deliveries::remote() const { return link_->remote(); }

void attach_to_consumers(
    connection const& on,
    std::function<std::shared_ptr<void>(connection const&, receiver const&)> make)
{
    connection_core::of(on).consumer_hook = [make = std::move(make)](connection const& owner,
                                                                     receiver const& link) {
        auto const is_log = receiver_core::of(link).source().profile().kind == source_kind::log;
        return is_log ? nullptr : make(owner, link);
    };
}

}  // namespace sluice::client::detail
