// Results arrive on the library's threads.
#include "tools/channel/pending_calls.hpp"

namespace sluice::tools {

void pending_calls::call::deliver() noexcept
{
    std::lock_guard const lock{owner_.mutex_};
    is_done_ = true;
    if (is_awaited_)
        owner_.done_.notify_one();
}

void pending_calls::call::discard() noexcept
{
    code_ = make_error_code(error::outcome_unknown);
    deliver();
}

pending_calls::~pending_calls()
{
    cancel_all();
    for (std::size_t i = 0; i != size(); ++i)
        while (!wait_for(i, std::chrono::seconds{1})) {}
}

channels::detail::raw_reply pending_calls::add()
{
    return channels::detail::raw_reply{&calls_.emplace_back(*this)};
}

bool pending_calls::wait_for(std::size_t index, std::chrono::milliseconds patience)
{
    auto& awaited = calls_[index];
    std::unique_lock lock{mutex_};
    awaited.is_awaited_ = true;
    return done_.wait_for(lock, patience, [&awaited] { return awaited.is_done_; });
}

std::optional<call_result> pending_calls::take()
{
    if (std::lock_guard const lock{mutex_}; calls_.empty() || !calls_.front().is_done_)
        return std::nullopt;
    auto& oldest = calls_.front();
    auto& answer = std::get<0>(oldest.results_);
    call_result out{oldest.code_, answer.what, std::move(answer.text)};
    calls_.pop_front();
    return out;
}

void pending_calls::cancel_all() noexcept
{
    for (auto each = calls_.rbegin(); each != calls_.rend(); ++each)
        if (each->canceller_)
            each->canceller_->cancel();
}

}  // namespace sluice::tools
