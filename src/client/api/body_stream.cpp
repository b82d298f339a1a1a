// Handles on streamed messages.
#include "client/driver/stream_core.hpp"

#include <sluice/client/body_stream.hpp>

namespace sluice::client {

void body_stream::abort() const noexcept { core_->abort(); }
executor body_stream::get_executor() const { return core_->link()->completions()->get_executor(); }

void body_stream::start_write(bytes_view data, bool as_section,
                              detail::reply_ptr<std::size_t> r) const
{
    core_->start_write(data, as_section, std::move(r));
}

void body_stream::start_finish(detail::reply_ptr<outcome> r) const
{
    core_->start_finish(std::move(r));
}

std::size_t body_stream::write(bytes_view data) const
{
    return detail::wait_for<std::size_t>(
        [&](detail::reply_ptr<std::size_t> r) { start_write(data, false, std::move(r)); });
}

std::size_t body_stream::write_data(bytes_view content) const
{
    return detail::wait_for<std::size_t>(
        [&](detail::reply_ptr<std::size_t> r) { start_write(content, true, std::move(r)); });
}

outcome body_stream::finish() const
{
    return detail::wait_for<outcome>(
        [&](detail::reply_ptr<outcome> r) { start_finish(std::move(r)); });
}

}  // namespace sluice::client
