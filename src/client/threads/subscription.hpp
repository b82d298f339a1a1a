// Subscribing to the notifications of an object that may have ended.
#pragma once

#include <sluice/client/detail/notice_channel.hpp>

#include <memory>
#include <utility>

namespace sluice::client::detail {

/// The strand closes an object's boards one by one after its end, which users can already see.
/// @param end why the object has ended, or null. If it has, the result is closed and empty.
template <class T>
std::shared_ptr<notice_channel<T>> subscribe(notice_board<T>& board, failure_ptr const& end,
                                             std::shared_ptr<completion_queue> queue,
                                             std::size_t capacity)
{
    if (!end)
        return board.subscribe(std::move(queue), capacity);
    auto made = std::make_shared<notice_channel<T>>(std::move(queue), capacity);
    made->close(end);
    return made;
}

}  // namespace sluice::client::detail
