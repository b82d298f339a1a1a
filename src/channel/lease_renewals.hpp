// Decides when the values that a client holds are renewed.
#pragma once

#include <sluice/channel/detail/operation.hpp>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

namespace sluice::channels::detail {

/// A state machine without I/O. Each handle ticks four times in a visibility timeout, and renews
/// the values that it already held at its previous tick. Promises:
///  1. A held value is renewed within half the timeout of its arrival or of its last renewal.
///  2. A value that is settled within a quarter of the timeout causes no request.
class lease_renewals {
public:
    void add(handle_key handle, protocol::token token, std::chrono::milliseconds timeout)
    {
        auto& h = handles_[handle];
        h.period = std::max(timeout / 4, std::chrono::milliseconds{1});
        h.has_ticked.emplace(token, false);
        holders_.emplace(token, handle);
        next_ = std::min(next_, h.tick);
    }
    void remove(protocol::token first, protocol::token last)
    {
        for (auto at = holders_.lower_bound(first); at != holders_.end() && at->first <= last;
             at = holders_.erase(at))
            handles_.at(at->second).has_ticked.erase(at->first);
    }
    time_point next_time() const noexcept { return next_; }

    std::vector<protocol::token> take_due(time_point now)
    {
        std::vector<protocol::token> due;
        if (now < next_)
            return due;
        std::erase_if(handles_, [now](auto const& entry) {
            return entry.second.is_idle && entry.second.has_ticked.empty()
                   && entry.second.tick <= now;
        });
        next_ = never;
        for (auto& [key, h] : handles_) {
            if (h.tick <= now) {
                h.tick = now + h.period;
                h.is_idle = h.has_ticked.empty();
                for (auto& [token, has_ticked] : h.has_ticked)
                    if (std::exchange(has_ticked, true))
                        due.push_back(token);
            }
            next_ = std::min(next_, h.tick);
        }
        return due;
    }

private:
    struct holder {
        std::chrono::milliseconds period{0};
        time_point tick{};
        std::map<protocol::token, bool> has_ticked{};
        bool is_idle = false;  // it held nothing at its last tick
    };

    std::map<handle_key, holder> handles_;
    std::map<protocol::token, handle_key> holders_;
    time_point next_ = never;
};

}  // namespace sluice::channels::detail
