// Keeps later requests behind a detach that waits for its link to stop.
#pragma once

#include <memory>
#include <vector>

namespace sluice::client::detail {

class connection_core;
class link_core;

/// A new receiver waits for a predecessor with its address or name, whose exclusive queue or
/// subscription it may need. Any other attach and any send end the stop of a dropped receiver
/// instead, because the application has no call with which to wait for that.
/// One for each connection; strand only.
class detach_order {
public:
    explicit detach_order(connection_core& owner) noexcept : owner_{owner} {}

    void on_stop_begun(link_core& receiver);
    void on_stop_ended(link_core const& receiver);
    void on_link_ended();

    /// These two can write, and so lose the connection.
    void before_attach(link_core const& link);
    void before_send()
    {
        if (is_active_) [[unlikely]]
            make_way_for_send();
    }
    /// These two return true if `link` has to wait for a call of attach_if_waiting().
    bool awaits_stop(link_core& link);
    bool awaits_name(link_core& link);

private:
    using waiters = std::vector<std::weak_ptr<link_core>>;
    struct stop {
        std::shared_ptr<link_core> receiver;
        waiters successors{};
    };

    void make_way_for_send();
    void resume();

    connection_core& owner_;
    std::vector<stop> stops_;
    waiters ready_;
    waiters without_name_;
    bool is_active_ = false;  // from a stop until its detach is written
};

}  // namespace sluice::client::detail
