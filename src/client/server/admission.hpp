// A peer's requests for sessions and links, from their arrival to their decision.
#pragma once

#include "client/server/server_requests.hpp"

#include <map>

namespace sluice::client::detail {

/// Passes each request on once, after its parent was accepted, and applies the decisions.
/// Strand only.
class admission {
public:
    class decider {
    public:
        /// Queues the application's handler. @returns null if it has decided at once instead
        virtual std::shared_ptr<peer_asked> ask(engine::session& s, withdrawn_count withdrawn) = 0;
        virtual std::shared_ptr<peer_asked> ask(engine::link& l, withdrawn_count withdrawn) = 0;

    protected:
        ~decider() = default;
    };

    /// @param withdrawn_max of sessions
    admission(decider& who, std::uint32_t withdrawn_max)
        : decider_{who}, withdrawn_max_{withdrawn_max}
    {
    }

    /// @pre the connection is accepted
    void on_request(engine::session& s);
    /// @pre its session is accepted
    void on_request(engine::link& l);
    void on_gone(engine::session& s);
    void on_gone(engine::link& l) noexcept;
    void clear() noexcept;

    void accept(session_asked const& asked, session_core& made);
    void refuse(session_asked const& asked, amqp_error why);
    void accept(link_asked const& asked, link_core& made);
    void refuse(link_asked const& asked, amqp_error why);
    /// Refuses the requests that the application dropped without a decision.
    void refuse_forgotten();

private:
    struct entry {
        std::weak_ptr<peer_asked> asked{};
        bool decided = false;
        withdrawn_count withdrawn{};  // of a session: its links
    };

    void ask_for_links(engine::session& s);

    decider& decider_;
    std::uint32_t const withdrawn_max_;
    std::map<engine::session*, entry> sessions_;
    std::map<engine::link*, entry> links_;
    withdrawn_count withdrawn_ = std::make_shared<std::atomic<std::uint32_t>>(0);  // sessions
};

}  // namespace sluice::client::detail
