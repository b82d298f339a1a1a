// Receives values in batches, and gives back those whose lines do not arrive.
#include "tools/channel/value_printing.hpp"

#include "tools/channel/pending_calls.hpp"
#include "tools/messages/output_stream.hpp"
#include "tools/messages/unconfirmed_output.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <print>
#include <thread>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;

class value_printer {
public:
    value_printer(channels::detail::channel_core& from, channel_settings const& s,
                  std::stop_token stop)
        : from_{from},
          s_{s},
          stop_{std::move(stop)},
          acknowledges_{from.in_force().delivery != channels::guarantee::at_most_once}
    {
        std::optional<double> timeout;
        if (s.timeout)
            timeout = std::chrono::duration<double>{*s.timeout}.count();
        out_.limit_waits(stop_, timeout, [this] { return acknowledges_; });
    }

    int print_all()
    {
        auto const status = print_batches();
        if (status == 0 && !acknowledges_)
            out_.arrived();  // syncs a file
        return status;
    }

private:
    using clock = std::chrono::steady_clock;
    using lease = channels::detail::lease;

    int print_batches()
    {
        std::uint64_t printed = 0;
        for (std::uint64_t batch = 1; (!s_.count || printed < *s_.count) && !is_interrupted();) {
            auto held = receive(std::min(batch, s_.count.value_or(UINT64_MAX) - printed));
            auto const count = held.values().size();
            if (count == 0)
                return s_.now && printed == 0 ? 1 : 0;
            auto const began = clock::now();
            auto const has_arrived = print(held);
            if (acknowledges_)  // Otherwise a failing output would lose a whole batch.
                batch = next_batch(count, clock::now() - began);
            await_acknowledgements();
            if (!has_arrived)
                return 1;
            printed += count;
        }
        return 0;
    }

    bool is_interrupted() const noexcept { return stop_.stop_requested(); }

    /// Empty if the channel is closed and drained, or with --now if it has no value.
    lease receive(std::uint64_t count_max)
    {
        namespace inner = channels::detail;
        auto const timeout =
            s_.now ? from_.options().timeout : s_.timeout.value_or(channels::no_timeout);
        return inner::call(
            from_.get_executor(), client::until_stopped{stop_},
            [&](inner::raw_reply r) {
                from_.receive(static_cast<std::uint32_t>(count_max), s_.now, acknowledges_, timeout,
                              std::move(r));
            },
            [](client::error_code&, inner::raw_answer& raw) { return std::move(raw.held); });
    }

    /// Values that wait for a slow reader are kept from the other receivers. So a batch is what
    /// the reader takes in 20 ms. Syncing a file takes as long for one line as for many.
    std::uint64_t next_batch(std::size_t count, std::chrono::duration<double> took) const
    {
        constexpr std::uint64_t batch_max = 1024;
        auto const factor = out_.needs_sync() || took <= 10ms ? 2 : 20ms / took;
        return std::clamp<std::uint64_t>(
            static_cast<std::uint64_t>(factor * static_cast<double>(count)), 1, batch_max);
    }

    /// @returns whether all lines have arrived; the values of the others go back
    bool print(lease& held)
    {
        unconfirmed_output<lease> lines;
        auto complete_end = out_.position();
        auto const acknowledge_arrived = [&] {
            lines.on_arrived(out_.arrived(), {}, [&](lease value) {
                complete_end = lines.confirmed_end();
                acknowledge(std::move(value));
            });
        };
        try {
            for (auto& value : held.values()) {
                out_.append(sluice::detail::as_chars(value.octets));
                out_.append("\n");
                out_.end_record();
                lines.add({held.owner(), held.generation(), {{std::exchange(value.token, 0)}}},
                          out_.position(), 0, {});
            }
            out_.flush();
            if (!acknowledges_ && out_.needs_sync())  // Nothing waits for it; see print_all().
                return true;
            auto const began = clock::now();
            for (acknowledge_arrived(); !lines.empty(); acknowledge_arrived()) await_reader(began);
            return true;
        } catch (std::system_error const& e) {
            std::print(stderr, "sluice channel recv: {}\n", e.what());
        }
        try {
            acknowledge_arrived();
        } catch (std::system_error const&) {  // The file cannot be synced, so nothing has arrived.
        }
        out_.truncate(complete_end);
        if (!acknowledges_)
            std::print(
                stderr,
                "sluice channel recv: a value is lost, because the channel is at-most-once\n");
        return false;
    }

    void await_reader(clock::time_point began)
    {
        std::this_thread::yield();
        out_.await_reader(
            std::min(std::chrono::floor<std::chrono::milliseconds>(clock::now() - began), 20ms));
    }

    void acknowledge(lease value)
    {
        if (acknowledges_)
            from_.settle(std::move(value), channel_protocol::verdict::accepted, {},
                         acknowledgements_.add());
    }

    /// A late acknowledgement, as after a failover, causes a redelivery and is no reason to stop.
    void await_acknowledgements()
    {
        while (acknowledgements_.size() != 0) {
            acknowledgements_.wait_for(acknowledgements_.size() - 1, 50ms);
            while (auto const r = acknowledgements_.take()) {
                ++acknowledged_;
                if (!r->code)
                    continue;
                if (r->code != channels::errc::expired && r->code != error::outcome_unknown
                    && r->code != error::timed_out)
                    net::throw_error(r->code, r->text);
                std::print(stderr, "sluice channel recv: may be delivered again: value {}\n",
                           acknowledged_);
            }
        }
    }

    channels::detail::channel_core& from_;
    channel_settings const& s_;
    std::stop_token stop_;
    bool acknowledges_;
    output_stream out_{{}, false};
    pending_calls acknowledgements_;
    std::uint64_t acknowledged_ = 0;
};

}  // namespace

int print_values(channels::detail::channel_core& from, channel_settings const& s,
                 std::stop_token const& stop)
try {
    return value_printer{from, s, stop}.print_all();
} catch (boost::system::system_error const& e) {
    if (!stop.stop_requested() || e.code() != error::operation_aborted)
        throw;
    return 0;
}

}  // namespace sluice::tools
