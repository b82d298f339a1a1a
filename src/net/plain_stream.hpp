// What the library's own streams can do beyond a byte_stream.
#pragma once

#include <sluice/net/byte_stream.hpp>

#include <cstdint>
#include <span>

namespace sluice::net {

class plain_stream;

/// The owner of a stream, as a thread sees it that has found input; see shared_input.
class input_reader {
public:
    enum class read_result : std::uint8_t {
        all,      ///< no input is left
        part,     ///< the buffer was full, and another call can read on
        refused,  ///< the stream's executor has to read
    };

    /// Any thread.
    virtual read_result try_read() noexcept = 0;

protected:
    ~input_reader() = default;
};

/// Reading and writing never wait and run no code of the application's, so any thread may do them,
/// one at a time. All else belongs on the executor.
class shareable_stream : public byte_stream {
public:
    /// @returns null for any other kind of stream
    static shareable_stream* of(byte_stream* stream) noexcept
    {
        return stream ? stream->as_shareable() : nullptr;
    }
    virtual plain_stream* as_plain() noexcept { return nullptr; }

    /// Lets a waiting thread call `reader` in place of the waiter for input, where the system can.
    virtual void share_input(std::weak_ptr<input_reader> /*reader*/) {}
    /// While lent, input waits for such a thread and does not wake the executor. The stream may
    /// decline or end the loan; the caller has to end it soon in case no thread comes.
    virtual void lend_input(bool /*lends*/) {}
    /// Whether the last read may have left bytes, an error or the end.
    virtual bool may_have_input() const noexcept { return true; }

private:
    shareable_stream* as_shareable() noexcept final { return this; }
};

/// TCP.
class plain_stream : public shareable_stream {
public:
    plain_stream* as_plain() noexcept final { return this; }

    /// The socket, for queries about its state; -1 on Windows.
    virtual int descriptor() noexcept { return -1; }

    /// As write_some(), for several buffers in one system call.
    virtual std::size_t gather_write(std::span<boost::asio::const_buffer const> from,
                                     error_code& ec) = 0;
    /// As async_wait(readiness::read), with fewer system calls for small messages. It may take
    /// bytes from the socket, so read_some() must not be called until the waiter has been.
    virtual void async_wait_for_input(std::shared_ptr<stream_waiter> waiter) = 0;
    /// False if read_some() may be called during that wait. The wait then takes no bytes, and
    /// reports the bytes or the error that such a read has left.
    virtual bool waits_take_input() const noexcept { return true; }
};

}  // namespace sluice::net
