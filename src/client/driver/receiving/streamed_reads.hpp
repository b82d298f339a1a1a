// The reads that wait for parts of a receiver's streamed deliveries.
#pragma once

#include "client/driver/call.hpp"
#include "client/driver/delivery_core.hpp"
#include "client/driver/receiving/read_ahead.hpp"

namespace sluice::client::detail {

/// At most one read waits for each delivery.
class streamed_reads {
public:
    explicit streamed_reads(receiver_core& link);

    /// Any thread. If bytes are there and the connection is idle, the caller copies them itself.
    void start(delivery_ref d, std::span<std::byte> into, reply_ptr<std::size_t> r);

    // ---- strand

    /// Completes the read of `d` if there are bytes for it, or if none will come.
    void serve(delivery_ref const& d);
    /// The engine's side of `d` goes. It stays readable if it has arrived whole.
    void keep_remainder(delivery_core& d);

private:
    struct read_call : call<std::size_t> {
        delivery_ref delivery{};
        std::span<std::byte> into{};
    };

    void begin(read_call c);
    std::size_t read_from_engine(delivery_core const& d, std::span<std::byte> into);
    void complete(read_call c, std::error_code code, failure_ptr why, std::size_t size = 0);
    void read_remainder(read_call c);

    receiver_core& link_;
    call_list<read_call> waiting_;
    read_ahead ahead_;
};

}  // namespace sluice::client::detail
