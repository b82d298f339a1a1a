// The order of SASL frames, for both roles. The connection's owner implements the mechanisms. [5.3]
#pragma once

#include <sluice/codec/performatives.hpp>
#include <sluice/engine/event.hpp>

#include <optional>
#include <string>
#include <vector>

namespace sluice::engine::detail {

/// Each function appends at most one frame to `out`. A command returns false, and changes nothing,
/// if it is out of turn.
class sasl_exchange {
public:
    /// The consequence of a frame from the peer.
    struct result {
        std::optional<event_kind> event{};
        std::optional<error> failure{};  ///< the connection must end
        std::string text{};
        std::string_view condition{};
    };

    void offer(std::vector<std::string> mechanisms) { offer_ = std::move(mechanisms); }
    /// The peer's SASL header has arrived.
    void start(bool listener, bytes& out);
    result on_frame(bytes_view body, bytes& out);

    bool init(std::string_view mechanism, std::optional<bytes_view> initial_response,
              std::string_view hostname, bytes& out);
    bool respond(bytes_view response, bytes& out);
    bool challenge(bytes_view challenge, bytes& out);
    bool conclude(sasl_code code, bytes_view additional, bytes& out);

    bool started() const noexcept { return step_ != step::none; }
    bool waits_for_owner() const noexcept { return step_ == step::decide || step_ == step::choose; }
    std::vector<std::string> const& mechanisms() const noexcept { return mechanisms_; }
    std::string const& mechanism() const noexcept { return mechanism_; }
    /// The peer's latest challenge, response or additional data.
    bytes const& data() const noexcept { return data_; }

private:
    enum class step : std::uint8_t {
        none,
        wait_mechanisms,
        choose,
        wait_init,
        wait_initial_response,
        decide,
        wait_challenge,
        respond,
        wait_response,
        done
    };

    template <class Frame>
    result decode_and_take(bytes_view body, bytes& out);
    result take(sasl_mechanisms const& frame, bytes& out);
    result take(sasl_init const& frame, bytes& out);
    result take(sasl_challenge const& frame, bytes& out);
    result take(sasl_response const& frame, bytes& out);
    result take(sasl_outcome const& frame, bytes& out);
    result report(event_kind kind, bytes_view data, step next);

    /// What the exchange waits for: a frame of the peer (`wait_...`), or a command of the owner
    /// (`choose`, `decide`, `respond`). Each frame and each command advances it.
    step step_ = step::none;
    /// As a client: the mechanisms that the server has offered, once its frame has arrived.
    std::vector<std::string> mechanisms_;
    /// As a listener: the mechanisms that start() offers. offer() replaces them.
    std::vector<std::string> offer_{"ANONYMOUS"};
    /// The mechanism that the client has chosen, from the sasl-init frame on.
    std::string mechanism_;
    /// The payload of the peer's latest frame. Each event replaces it.
    bytes data_;
};

}  // namespace sluice::engine::detail
