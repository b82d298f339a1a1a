// Recognises messages that a source delivers again after its link was lost.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <unordered_map>

namespace sluice::tools {

/// A broker does not confirm an acceptance, so the latest ones may be lost with the link. This
/// class remembers those messages by a hash of their content. It does no I/O.
class redelivery_watch {
public:
    static constexpr std::size_t recent_max = 1 << 16;
    static constexpr std::size_t suspects_max = 1 << 19;

    enum class verdict : std::uint8_t { fresh, repeated, unsure };

    /// @param window messages in flight; two windows are remembered in addition to recent_max
    explicit redelivery_watch(std::size_t window) : capacity_{recent_max + 2 * window} {}

    /// @param link_lost the link that delivered it has been lost since
    void on_done(std::uint64_t fingerprint, bool link_lost)
    {
        if (link_lost)
            return suspect(fingerprint);
        if (recent_.size() == capacity_)
            recent_.pop_front();
        recent_.push_back(fingerprint);
    }

    void on_lost()
    {
        for (auto const fingerprint : recent_) suspect(fingerprint);
        recent_.clear();
    }

    /// `repeated` is returned once for each on_done(), and can be wrong about an identical message.
    /// If several identical messages were done, the verdict is `unsure`.
    verdict on_delivery(std::uint64_t fingerprint)
    {
        auto const found = suspects_.find(fingerprint);
        if (found == suspects_.end())
            return forgot_ ? verdict::unsure : verdict::fresh;
        if (found->second > 1)
            return verdict::unsure;
        suspects_.erase(found);
        return verdict::repeated;
    }

private:
    void suspect(std::uint64_t fingerprint)
    {
        if (suspects_.size() == suspects_max) {
            suspects_.clear();
            forgot_ = true;
        }
        ++suspects_[fingerprint];
    }

    std::size_t capacity_;
    std::deque<std::uint64_t> recent_;
    std::unordered_map<std::uint64_t, std::uint64_t> suspects_;  // with their number of copies
    bool forgot_ = false;
};

}  // namespace sluice::tools
