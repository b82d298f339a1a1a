// What `sluice recv` finds out about its source: its kind, its outages, and what is left in it.
#pragma once

#include "tools/common/drain_end.hpp"
#include "tools/common/outage_watch.hpp"
#include "tools/messages/receiving.hpp"
#include "tools/messages/source_inspector.hpp"

#include <functional>
#include <string>

namespace sluice::tools {

/// Its calls block, except on_taken() and watch_outages(). Not thread-safe.
class recv_source {
public:
    struct link {
        client::connection connection;
        std::string address;
        std::function<bool()> is_interrupted;
        std::function<void(std::string const&)> note;
    };
    struct finding {
        bool is_empty = false;
        std::string problem{};  ///< if there is one, the command fails
    };

    /// @param opened the command's receiver, which has had no credit yet
    recv_source(recv_settings const& s, link to, client::receiver const& opened);

    /// Whether the address or the broker's attach says so.
    bool is_named_topic() const noexcept { return is_named_topic_; }
    /// Also asks a broker that has not said so.
    bool is_any_topic() const;
    bool is_stream() const;
    /// Whether the broker tells what is left. @param held messages that the command holds
    bool is_inspectable(std::size_t held) const;

    /// @throws std::runtime_error as source_inspector::on_taken()
    void on_taken(bytes_view encoded_message);
    /// Call it often, because a wait after a cut counts from here.
    outage_watch::status watch_outages();

    /// Call it when no message has come. It pauses if it is worth asking again.
    finding check_empty(std::size_t held);
    /// Why the end of --timeout is a failure; empty if it is none.
    std::string problem_at_timeout();

private:
    void review_cuts();
    std::string explain_withheld(source_report const& report, std::size_t held) const;

    recv_settings const& s_;
    link to_;
    client::remote_open broker_;
    bool is_named_topic_;
    outage_watch outages_;
    std::uint64_t cuts_ = 0;  // that end_ knows of
    drain_end end_;
    source_inspector inspector_;
    bool has_told_of_requeue_ = false;
};

}  // namespace sluice::tools
