// Carries out a lock_schedule. It polls the link, so a message that is settled soon costs nothing.
#include "azure/lock_keeper.hpp"

#include "azure/lock_schedule.hpp"
#include "azure/locks.hpp"
#include "azure/service.hpp"
#include "azure/values.hpp"
#include "client/composed/timed_locks.hpp"
#include "client/composed/token_loop.hpp"

#include <boost/asio/detached.hpp>

namespace sluice::azure::detail {
namespace {

using client::detail::held_deliveries;

constexpr milliseconds lock_review_interval{100};
constexpr std::int64_t status_lock_lost = 410;

milliseconds steady_now()
{
    return std::chrono::floor<milliseconds>(std::chrono::steady_clock::now().time_since_epoch());
}

milliseconds time_until(std::optional<time_point> expiry)
{
    return expiry ? std::chrono::floor<milliseconds>(*expiry - time_point::clock::now())
                  : milliseconds{0};
}

/// Used on the strand of its loop. Renewal stops when the consumer drops it.
class lock_keeper : public std::enable_shared_from_this<lock_keeper> {
public:
    lock_keeper(client::connection const& on, client::receiver const& link, milliseconds timeout)
        : held_{link},
          link_name_{link.name()},
          timeout_{timeout},
          session_{granted_session(link.remote())},
          node_{std::make_shared<management_node>(on, link.address() + "/$management")}
    {
    }

    void start(client::connection const& on)
    {
        client::detail::token_loop::callbacks calls;
        calls.put = [weak = weak_from_this()] { return review(weak); };
        calls.on_failure = [held = held_](std::string const& why) {
            held.warn("the locks were not renewed: " + why);
        };
        loop_ = std::make_shared<client::detail::token_loop>(
            on, io::backoff{.first = lock_review_interval, .max = lock_schedule::retry_delay_max},
            std::move(calls));
        loop_->renew_after(lock_review_interval);
    }

private:
    using weak_keeper = std::weak_ptr<lock_keeper>;
    struct renewal {
        milliseconds left{0};
        bool is_lost = false;
        std::optional<std::string> failure{};
    };

    static task<milliseconds> review(weak_keeper weak);
    void note_messages(held_deliveries::listing const& found);
    void note_session(held_deliveries::listing const& found);
    void start_renewal(lock_schedule::lock const& due);
    static task<> renew(weak_keeper weak, std::shared_ptr<management_node> node, message request,
                        lock_schedule::lock due, bool of_session);
    void finish_renewal(lock_schedule::lock const& due, renewal const& result);
    void drop(lock_schedule::lock const& lost, std::string const& cause) const;

    held_deliveries const held_;
    std::string const link_name_;
    milliseconds const timeout_;
    std::optional<std::string> const session_;
    std::shared_ptr<management_node> const node_;
    std::shared_ptr<client::detail::token_loop> loop_;
    lock_schedule schedule_;
    held_deliveries::key first_new_ = 0;
    lock_schedule::key session_key_ = 0;
};

task<milliseconds> lock_keeper::review(weak_keeper weak)
{
    auto self = weak.lock();
    if (!self)
        co_return lock_review_interval;
    auto const held = self->held_;
    auto const first_new = self->first_new_;
    self.reset();  // It keeps the connection open, which must not outlast the consumer.
    auto const found = co_await held.list(first_new);
    self = weak.lock();
    if (!self)
        co_return lock_review_interval;
    self->session_ ? self->note_session(found) : self->note_messages(found);
    if (!found.all.empty())
        self->first_new_ = std::max(first_new, found.all.back() + 1);
    for (auto const& due : self->schedule_.take_due(steady_now())) self->start_renewal(due);
    co_return lock_review_interval;
}

void lock_keeper::note_messages(held_deliveries::listing const& found)
{
    schedule_.keep_only(found.all);
    for (auto const& each : found.added) {
        auto const token = lock_token_of(each.tag);
        if (!token)
            continue;
        auto const annotations = decode_map(each.message_annotations);
        lock_schedule::lock const added{each.id, *token,
                                        entry(annotations, "x-opt-sequence-number").integer()};
        auto const left = time_until(time_entry(annotations, "x-opt-locked-until"));
        if (auto const older = schedule_.add(added, left, steady_now()))
            drop(*older, "the service has delivered it again");
    }
}

/// One lock covers all messages of a session. It is renewed while the consumer holds any.
void lock_keeper::note_session(held_deliveries::listing const& found)
{
    if (found.all.empty())
        schedule_.keep_only({});
    else if (!schedule_.contains(session_key_))
        schedule_.add({.id = ++session_key_}, time_until(session_expiry(held_.remote())),
                      steady_now());
}

/// Each lock has a request of its own, because one lost lock would fail a request for several.
void lock_keeper::start_renewal(lock_schedule::lock const& due)
{
    value_map arguments;
    if (session_)
        arguments["session-id"] = *session_;
    else
        arguments["lock-tokens"] = lock_tokens(due.token);
    auto request = entity_request(session_ ? "renew-session-lock" : "renew-lock",
                                  std::move(arguments), link_name_, timeout_);
    boost::asio::co_spawn(
        loop_->get_executor(),
        renew(weak_from_this(), node_, std::move(request), due, session_.has_value()),
        boost::asio::detached);
}

task<> lock_keeper::renew(weak_keeper weak, std::shared_ptr<management_node> node, message request,
                          lock_schedule::lock due, bool of_session)
{
    renewal result;
    try {
        auto const reply = co_await node->request(std::move(request));
        result.is_lost = status_of(reply) == status_lock_lost;
        require_success(reply, "renewing a lock");
        result.left =
            time_until(of_session ? renewed_session_expiry(reply) : renewed_lock_expiry(reply));
    } catch (...) {
        result.failure = client::detail::text_of_exception(std::current_exception());
    }
    if (auto const self = weak.lock())
        self->finish_renewal(due, result);
}

void lock_keeper::finish_renewal(lock_schedule::lock const& due, renewal const& result)
{
    if (!result.failure)
        return schedule_.on_renewed(due.id, result.left, steady_now());
    if (result.is_lost && !session_) {  // The loss of a session's lock ends the link.
        schedule_.on_lost(due.id);
        return drop(due, *result.failure);
    }
    if (schedule_.on_failed(due.id, steady_now()) && !session_)
        drop(due, *result.failure);
    else if (schedule_.contains(due.id))
        held_.warn("a lock was not renewed, which is tried again: " + *result.failure);
}

void lock_keeper::drop(lock_schedule::lock const& lost, std::string const& cause) const
{
    auto const name = lost.sequence_number ? "the message with sequence number "
                                                 + std::to_string(*lost.sequence_number)
                                           : "a message";
    held_.drop(lost.id, "the lock on " + name
                            + " has expired, so this copy is dropped and counts as a failed "
                              "delivery: "
                            + cause);
}

}  // namespace

bool is_locked(bytes_view tag, bytes_view start)
{
    if (!lock_token_of(tag))
        return false;
    constexpr std::size_t annotations_max = 65'536;  // the service's limit on all properties
    start = start.first(std::min(start.size(), annotations_max));
    for (value section; !start.empty() && !decode(start, section);) {
        auto const* const described = section.get_if<described_value>();
        auto const* const entries = described ? described->content.get_if<value_map>() : nullptr;
        if (entries && time_entry(*entries, "x-opt-locked-until"))
            return true;
    }
    return false;
}

std::shared_ptr<void> keep_locks(client::connection const& on, client::receiver const& link,
                                 milliseconds timeout)
{
    auto made = std::make_shared<lock_keeper>(on, link, timeout);
    made->start(on);
    return made;
}

void keep_consumer_locks(client::connection const& amqp, milliseconds timeout)
{
    client::detail::attach_to_consumers(
        amqp, [timeout](client::connection const& on, client::receiver const& link) {
            return keep_locks(on, link, timeout);
        });
}

}  // namespace sluice::azure::detail
