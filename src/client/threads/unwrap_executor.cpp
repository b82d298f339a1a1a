// Finds the executor of a type-erased handler. Unlike any_completion_executor, it accepts a post
// and names its context.
#include <sluice/client/detail/reply.hpp>

#include <boost/asio/any_completion_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

namespace sluice::client::detail {
namespace {

template <class Executor>
boost::asio::any_io_executor plain_or_strand(boost::asio::any_completion_executor const& erased)
{
    if (auto const* const plain = erased.target<Executor>())
        return *plain;
    if (auto const* const strand = erased.target<boost::asio::strand<Executor>>())
        return *strand;
    return {};
}

}  // namespace

boost::asio::any_io_executor unwrap_executor(boost::asio::any_completion_executor const& erased)
{
    if (auto const* const nested = erased.target<boost::asio::any_completion_executor>())
        return unwrap_executor(*nested);
    if (auto found = plain_or_strand<boost::asio::any_io_executor>(erased))
        return found;
    if (auto found = plain_or_strand<boost::asio::io_context::executor_type>(erased))
        return found;
    return plain_or_strand<boost::asio::thread_pool::executor_type>(erased);
}

}  // namespace sluice::client::detail
