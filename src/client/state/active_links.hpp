// The links or sessions that have had traffic, so that a turn need not visit the idle ones.
#pragma once

#include <cstddef>
#include <vector>

namespace sluice::client::detail {

/// Promise: visit() calls each member that was marked since the last visit once, and no other.
/// @tparam Link has `bool is_idle`, which is false at first and belongs to this class
template <class Link>
class active_links {
public:
    void add(Link& link)
    {
        if (marked_.capacity() <= members_)  // so that mark() cannot fail
            marked_.reserve(2 * members_ + 1);
        ++members_;
        link.is_idle = true;
    }
    /// Does nothing for a link that is no member. Neither does mark().
    void remove(Link& link) noexcept
    {
        members_ -= link.is_idle ? 1 : std::erase(marked_, &link);
        link.is_idle = false;
    }
    void mark(Link& link) noexcept
    {
        if (!link.is_idle)
            return;
        link.is_idle = false;
        marked_.push_back(&link);
    }
    template <class Visitor>
    void visit(Visitor visitor)
    {
        while (!marked_.empty()) {
            auto& link = *marked_.back();
            marked_.pop_back();
            link.is_idle = true;
            visitor(link);
        }
    }

private:
    std::vector<Link*> marked_;
    std::size_t members_ = 0;
};

}  // namespace sluice::client::detail
