// The range that receiver::until_empty() returns. Not public.
#pragma once

#include <sluice/client/delivery.hpp>

#include <cstddef>
#include <iterator>
#include <utility>

namespace sluice::client::detail {

/// @tparam Receiver a parameter, because client::receiver is not complete here
template <class Receiver>
class until_empty_range {
public:
    /// It receives only when it is read or compared. An adaptor such as std::views::take advances
    /// past its last element, and would otherwise drop a message.
    class iterator {
    public:
        using value_type = delivery;
        using difference_type = std::ptrdiff_t;

        iterator(Receiver from, milliseconds timeout) : from_{std::move(from)}, timeout_{timeout} {}

        delivery& operator*() const { return current(); }
        delivery* operator->() const { return &current(); }
        bool operator==(std::default_sentinel_t /*end*/) const
        {
            current();
            return at_end_;
        }
        iterator& operator++()
        {
            current() = {};
            has_received_ = false;
            return *this;
        }
        void operator++(int) { ++*this; }

    private:
        delivery& current() const
        {
            if (!has_received_) {
                current_ = from_.receive_unless_empty(timeout_);
                has_received_ = true;
                at_end_ = !current_;
            }
            return current_;
        }

        Receiver from_;
        milliseconds timeout_;
        mutable delivery current_;
        mutable bool has_received_ = false;
        mutable bool at_end_ = false;  // The loop's body may move from `current_`.
    };

    until_empty_range(Receiver from, milliseconds timeout)
        : from_{std::move(from)}, timeout_{timeout}
    {
    }

    iterator begin() const { return {from_, timeout_}; }
    std::default_sentinel_t end() const noexcept { return {}; }

private:
    Receiver from_;
    milliseconds timeout_;
};

}  // namespace sluice::client::detail
