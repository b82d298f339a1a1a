// One run of exchange.lua: its arguments and the meaning of its reply.
#pragma once

#include "redis/ledger.hpp"
#include "redis/primary.hpp"

#include <random>

namespace sluice::redis::detail {

/// Covers a group of handles that pending selects tie together; usually a single handle.
class exchange {
public:
    /// The usable handles that share a pending select with `first`, directly or through others.
    static std::vector<handle_ptr> group_of(handle_ptr const& first);

    /// Takes the pending work of `group`. @pre all are attached to one server and idle
    exchange(ledger& book, std::vector<handle_ptr> group, std::minstd_rand& random);

    std::vector<handle_ptr> const& group() const noexcept { return group_; }
    script_call const& command() const noexcept { return command_; }

    /// Whether `result` reports something that a failover must not undo.
    bool needs_confirmation(element result) const;
    /// Reports the results, whose values point into `result`.
    /// @returns how soon a call wants another attempt without a notification
    std::optional<milliseconds> finish(element result, fault const& unconfirmed);
    /// Puts the work back. @param may_have_run the script's effect is unknown
    void abandon(bool may_have_run);
    /// Ends the sends with errc::limit. @pre abandon() was called
    void refuse_sends(std::string const& text);

private:
    struct member {
        std::vector<settlement> acks{};
        std::vector<settlement> checked{};
        std::uint32_t sends = 0;  // waiting, listed or not
        std::uint32_t receives = 0;
        std::size_t asked = 0;  // values
        bool omits_sends = false;
        bool omits_receives = false;
    };

    void take_settlements(channel_handle& h, member& m);
    void choose_calls(handle_ptr const& h, member& m);
    void add_handle(handle_ptr const& h, member const& m);
    void add_call(pending_call& call, std::minstd_rand& random);
    void add_number(std::size_t value);
    void on_reply_lost(handle_ptr const& h, member const& m);
    std::size_t position_of(handle_ptr const& h) const;
    std::size_t finish_settlements(element result);
    void finish_call(call_ptr const& call, element result, std::size_t at,
                     fault const& unconfirmed);
    void deliver(pending_call const& call, call_case const& from, element result, std::size_t at);

    ledger& ledger_;
    std::vector<handle_ptr> const group_;
    std::vector<member> members_;
    std::vector<call_ptr> calls_;
    std::uint64_t barrier_ = UINT64_MAX;  // the arrival of the first control request
    clock::time_point const started_ = clock::now();
    std::string numbers_;
    script_call command_;
};

}  // namespace sluice::redis::detail
