// The bounded buffer between the writer of a streamed body and the engine that pulls from it.
#pragma once

#include "client/driver/sender_core.hpp"
#include "client/state/stream_framing.hpp"

#include <sluice/client/body_stream.hpp>

namespace sluice::client::detail {

/// Writers fill it from any thread, the engine empties it on the strand. The lock is held for
/// copying only.
class stream_core final : public engine::body_source,
                          public std::enable_shared_from_this<stream_core> {
public:
    stream_core(std::shared_ptr<sender_core> link, std::size_t buffer_max, durability wanted);

    // ---- any thread

    std::shared_ptr<sender_core> const& link() const noexcept { return link_; }
    void start_write(bytes_view data, bool as_section, reply_ptr<std::size_t> r);
    void start_finish(reply_ptr<outcome> r);
    void abort() noexcept;
    /// The last handle is gone.
    void abandon(std::shared_ptr<stream_core> self) noexcept;

    // ---- strand

    engine::pull_result pull(std::span<std::byte> into) noexcept override;
    /// Moves the bytes of waiting writers into the buffer.
    void serve_writers();
    /// The delivery has its outcome, or failed.
    /// @param unseen for its transaction; it goes with the first call that reports the failure
    void on_done(std::error_code code, failure_ptr why, outcome o, failure_ptr unseen);
    /// Sends an empty header first if lacks_leading_section(). @pre nothing has been pulled
    void add_missing_header() noexcept;
    bool was_aborted();
    bool is_finished();
    /// Its send has entered the sender's ledger under this key.
    void on_queued(std::uint64_t send) noexcept { send_ = send; }
    std::uint64_t pulled() const noexcept { return pulled_; }  ///< octets

private:
    /// A write that did not fit at once, and goes in as the engine takes what is before it.
    struct write_call : call<std::size_t> {
        std::array<std::byte, 8> header{};
        std::size_t header_size = 0;
        std::size_t header_done = 0;
        bytes_view data{};
        std::size_t done = 0;
    };

    bool advance(write_call& w) noexcept;
    void complete_write(write_call w, std::error_code code, failure_ptr why);
    void give_up_write(write_call w, std::error_code why);
    void begin_finish(call<outcome> c);
    /// @returns false, and leaves `c`, if there is no result yet
    bool complete_if_done(call<outcome>& c);
    void give_up_finish(call<outcome> c, std::error_code why);
    failure_ptr take_cause();
    std::size_t put(bytes_view data) noexcept;
    bool choose_header(bool is_complete) noexcept;
    std::size_t pull_header(std::span<std::byte> into) noexcept;
    void tell_strand() noexcept;
    void feed_engine();
    void serve_writers_if_low(std::size_t frame_size);

    std::shared_ptr<sender_core> link_;
    std::size_t const capacity_;

    std::mutex mutex_;  // of what follows
    std::unique_ptr<std::byte[]> buffer_;
    std::size_t head_ = 0;
    std::size_t size_ = 0;
    std::size_t writers_ = 0;  // that wait on the strand, or are on their way there
    stream_framing framing_;
    bool starved_ = true;  // the engine was told that there is nothing
    bool finished_ = false;
    bool aborted_ = false;
    bool done_ = false;
    std::error_code code_;
    failure_ptr why_;
    failure_ptr unseen_;
    outcome outcome_;

    // strand
    std::optional<std::uint64_t> send_;
    std::uint64_t pulled_ = 0;
    durability const durability_;
    bool needs_leading_section_ = false;
    std::optional<bytes_view> added_header_;  // once it is chosen: the part that is yet to be pulled
    call_list<write_call> writing_{link_->core().deadlines(), retraction::impossible,
                                   std::bind_front(&stream_core::give_up_write, this)};
    call_list<call<outcome>> finishing_{link_->core().deadlines(), retraction::impossible,
                                        std::bind_front(&stream_core::give_up_finish, this)};
};

}  // namespace sluice::client::detail
