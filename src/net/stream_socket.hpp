// A byte stream in the form that Beast wants: asynchronous reads and writes with handlers.
#pragma once

#include "net/plain_stream.hpp"
#include "net/reset.hpp"
#include "net/spare_buffer.hpp"

#include <boost/asio/async_result.hpp>
#include <boost/asio/post.hpp>
#include <boost/beast/core/role.hpp>
#include <boost/beast/core/stream_traits.hpp>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

namespace sluice::net {

/// Tries, waits if it has to, tries again. One read and one write at a time. A write copies what
/// the stream does not take at once, and completes when all of it is written.
class stream_socket {
public:
    using executor_type = boost::asio::any_io_executor;

    explicit stream_socket(std::unique_ptr<byte_stream> stream)
        : stream_{std::move(stream)}, executor_{stream_->get_executor()}
    {
        if (auto* const shareable = shareable_stream::of(stream_.get()))
            plain_ = shareable->as_plain();
    }

    executor_type get_executor() const noexcept { return executor_; }
    byte_stream& stream() noexcept { return *stream_; }
    byte_stream const& stream() const noexcept { return *stream_; }

    /// Calls `begin`, and then the handlers of the operations that need no wait. That saves a round
    /// of the executor for each. Beyond a bound they are posted, so a flood of pings holds up no
    /// other connection.
    template <class Begin>
    void run_here(Begin begin)
    {
        constexpr int handlers_max = 16;
        std::shared_ptr<operation> finished;
        struct slot_guard {
            std::shared_ptr<operation>*& slot;
            ~slot_guard() { slot = nullptr; }
        } const guard{finished_ = &finished};
        begin();
        for (int i = 0; finished && i != handlers_max; ++i)
            std::exchange(finished, nullptr)->complete();
        if (finished)
            post(std::move(finished));
    }
    /// Calls `begin`. A write that it starts completes at once, and leaves with the next one.
    template <class Begin>
    void gather(Begin begin)
    {
        struct flag_guard {
            bool& flag;
            ~flag_guard() { flag = false; }
        } const guard{gathers_ = true};
        begin();
    }
    bool is_running_here() const noexcept { return finished_ != nullptr; }
    /// The reset that a write has met. That write succeeds, because Beast reads nothing after a
    /// failed one.
    error_code hidden_reset() const noexcept { return hidden_reset_; }

    template <class Buffers, class Token>
    auto async_read_some(Buffers const& into, Token&& token)
    {
        return start(readiness::read, first_two<boost::asio::mutable_buffer>(into).front(),
                     std::forward<Token>(token));
    }
    template <class Buffers, class Token>
    auto async_write_some(Buffers const& from, Token&& token)
    {
        return start(readiness::write, output{first_two<boost::asio::const_buffer>(from)},
                     std::forward<Token>(token));
    }

private:
    /// A frame's header and its payload.
    struct output {
        std::array<boost::asio::const_buffer, 2> parts;
        bool is_taken = false;  // The parts are written or copied.
    };

    template <class Buffer, class Buffers>
    static std::array<Buffer, 2> first_two(Buffers const& all)
    {
        std::array<Buffer, 2> found{};
        std::size_t count = 0;
        auto const end = boost::asio::buffer_sequence_end(all);
        for (auto at = boost::asio::buffer_sequence_begin(all); at != end && count != 2; ++at)
            if (Buffer const one = *at; one.size() > 0)
                found[count++] = one;
        return found;
    }

    std::size_t transfer(boost::asio::mutable_buffer into, error_code& ec)
    {
        return stream_->read_some(into, ec);
    }
    std::size_t transfer(output& from, error_code& ec)
    {
        if (!hidden_reset_ && !write(from, ec)) {
            if (!is_reset(ec))
                return 0;
            hidden_reset_ = ec;
        }
        return boost::asio::buffer_size(from.parts);
    }
    /// The header costs no system call, packet or TLS record of its own.
    /// @returns false if bytes are left
    bool write(output& from, error_code& ec)
    {
        if (!std::exchange(from.is_taken, true)) {
            auto const is_direct = plain_ && !gathers_;
            keep(from, is_direct ? write_behind_kept(from, ec) : 0);
        }
        if (gathers_)
            return true;
        for (std::size_t size = 1; size > 0 && !ec && sent_ < kept_.size(); sent_ += size)
            size = stream_->write_some(boost::asio::buffer(kept_) + sent_, ec);
        if (sent_ < kept_.size())
            return false;
        sent_ = 0;
        kept_.clear();
        keep_spare(buffer_use::output, kept_);
        return true;
    }
    /// @returns how many bytes of `from` the socket has taken
    std::size_t write_behind_kept(output const& from, error_code& ec)
    {
        std::array<boost::asio::const_buffer, 3> const all{boost::asio::buffer(kept_) + sent_,
                                                           from.parts[0], from.parts[1]};
        auto const size = plain_->gather_write(all, ec);
        auto const of_kept = std::min(size, all[0].size());
        sent_ += of_kept;
        return size - of_kept;
    }
    void keep(output const& from, std::size_t skipped)
    {
        for (auto const& part : from.parts) {
            auto const rest = part + skipped;
            skipped -= part.size() - rest.size();
            if (rest.size() > 0 && kept_.capacity() == 0)
                kept_ = take_spare(buffer_use::output);
            auto const* const data = static_cast<char const*>(rest.data());
            kept_.insert(kept_.end(), data, data + rest.size());
        }
    }
    static bool is_empty(boost::asio::mutable_buffer into) noexcept { return into.size() == 0; }
    static bool is_empty(output const& from) noexcept { return from.parts[0].size() == 0; }

    class operation : public stream_waiter, public std::enable_shared_from_this<operation> {
    public:
        virtual void complete() = 0;
    };

    template <class Data, class Handler>
    class operation_for final : public operation {
    public:
        operation_for(stream_socket& socket, Data data, Handler handler)
            : socket_{socket}, data_{std::move(data)}, handler_{std::move(handler)}
        {
        }

        /// @returns false if it waits
        bool attempt(readiness which)
        {
            if (is_empty(data_))
                return true;
            size_ = socket_.transfer(data_, ec_);
            auto const blocked = size_ == 0
                                 && (!ec_ || ec_ == boost::asio::error::would_block
                                     || ec_ == boost::asio::error::try_again);
            if (size_ > 0 || blocked)
                ec_ = {};
            if (blocked)
                socket_.stream_->async_wait(which, shared_from_this());
            return !blocked;
        }
        void on_ready(readiness which, error_code ec) override
        {
            ec_ = ec;
            if (ec || attempt(which))
                complete();
        }
        void complete() override { handler_(ec_, size_); }

    private:
        stream_socket& socket_;
        Data data_;
        Handler handler_;
        error_code ec_;
        std::size_t size_ = 0;
    };

    template <class Data, class Token>
    auto start(readiness which, Data data, Token&& token)
    {
        return boost::asio::async_initiate<Token, void(error_code, std::size_t)>(
            [this, which](auto handler, Data given) {
                auto made = std::make_shared<operation_for<Data, decltype(handler)>>(
                    *this, std::move(given), std::move(handler));
                if (!made->attempt(which))
                    return;
                if (finished_ && !*finished_)
                    *finished_ = std::move(made);
                else
                    post(std::move(made));
            },
            token, std::move(data));
    }
    void post(std::shared_ptr<operation> finished)
    {
        boost::asio::post(executor_, [finished = std::move(finished)] { finished->complete(); });
    }

    std::unique_ptr<byte_stream> stream_;
    plain_stream* plain_ = nullptr;  // the stream, if it is one
    executor_type executor_;
    error_code hidden_reset_;
    std::shared_ptr<operation>* finished_ = nullptr;  // during run_here()
    std::vector<char> kept_;  // output that was gathered, or that the stream did not take at once
    std::size_t sent_ = 0;    // of kept_
    bool gathers_ = false;
};

inline void beast_close_socket(stream_socket& s) { s.stream().close(); }

inline void teardown(boost::beast::role_type, stream_socket& s, error_code& ec)
{
    s.stream().shutdown_write();
    ec = {};
}
template <class Handler>
void async_teardown(boost::beast::role_type, stream_socket& s, Handler&& handler)
{
    s.stream().shutdown_write();
    boost::asio::post(s.get_executor(),
                      [h = std::forward<Handler>(handler)]() mutable { h(error_code{}); });
}

}  // namespace sluice::net
