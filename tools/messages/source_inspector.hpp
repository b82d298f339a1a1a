// Asks the broker what is in the source of `move` or `recv`.
#pragma once

#include "tools/common/source_report.hpp"
#include "tools/messages/rewind_check.hpp"
#include "tools/messages/source_selection.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/receiver.hpp>

#include <chrono>
#include <functional>
#include <string>
#include <unordered_set>
#include <vector>

namespace sluice::tools {

bool is_topic(std::string const& address, std::vector<std::string> const& capabilities);

/// Whether the address, the requested capabilities or the broker's attach say so.
bool reads_topic(client::connection const& on, std::string const& address,
                 std::vector<std::string> const& capabilities, client::receiver const& opened);

/// Identifies a message in a source_listing.
std::uint64_t listing_fingerprint(bytes_view encoded_message);

std::uint8_t priority_of(bytes_view encoded_message);

/// Whether only a browser shows the messages that its queues keep back for other consumers.
bool needs_peek(client::remote_open const& broker);

/// How long the broker may take to notice a dead connection and requeue its messages.
std::chrono::milliseconds hold_time_of(client::remote_open const& broker);

/// Its calls block. Not thread-safe.
class source_inspector {
public:
    struct source {
        client::connection connection;
        std::string address;
        std::vector<std::string> capabilities;
        source_selection selection;  ///< of the command itself
        bool may_be_target = false;  ///< same name, and perhaps the same broker
        bool can_peek = false;       ///< it is a queue, and only a browser shows what is left in it
        bool can_list = false;       ///< it is a queue, and the broker is known to browse those
        std::optional<std::uint64_t> wanted{};  ///< messages in all
        std::optional<std::uint32_t> window{};  ///< of a browser's session, in frames
        std::function<bool()> is_interrupted;
    };

    explicit source_inspector(source s);

    /// Call it with each message that the command receives.
    /// @throws std::runtime_error if the source is browsed, and the broker has started again
    void on_taken(bytes_view encoded_message);

    /// @param must_count browse if the broker has no count
    /// @pre the command has a receiver on the source
    /// @throws std::exception if browsing is interrupted, or is refused where a loop is likely
    source_report report(bool must_count);
    /// Whether messages may remain behind the part of the queue that the broker searches or shows.
    /// False if browsing is refused.
    bool may_hide_messages() const;
    /// On a broker that shows only a page: whether a message from before the first listing is left.
    bool may_have_backlog();
    static constexpr char const* hidden_messages =
        "the result cannot be confirmed, because this broker applies a selector only to the start "
        "of a long queue, and shows a browser only its start; take the other messages too, or "
        "raise maxPageSize or maxBrowsePageSize and use --count";

private:
    /// `old` has the selected messages of the latest listing that arrived before the first.
    enum class view : std::uint8_t { selected, unfiltered, stream, old };
    struct extent {
        std::uint64_t messages = 0;
        std::uint32_t window = 0;  // see browse_check::rules
        std::optional<std::chrono::steady_clock::time_point> deadline{};
        std::function<bool()> is_rewound = [] { return false; };  // asked between rounds
    };

    client::receiver open_browser(view which) const;
    source_report ask(bool& is_stream) const;
    source_report peek() const;
    source_report count(view which);
    void refuse_rewind(rewind_check& check) const;
    source_report list();
    bool has_old(source_listing const& seen, std::chrono::steady_clock::duration since_first);
    bool starts_with(rewind_check::queue_start start) const;
    bool browse(view which, extent limit,
                std::function<void(client::delivery const&)> const& visit) const;

    source source_;
    bool may_rewind_;
    bool may_keep_taken_;
    std::uint64_t taken_ = 0;
    std::uint64_t first_taken_ = 0;  // its fingerprint
    rewind_check taken_rewinds_;
    rewind_check rewinds_;
    std::optional<std::chrono::steady_clock::time_point> first_listing_;
    std::chrono::steady_clock::time_point latest_listing_;
    bool is_all_new_ = false;  // No message of the latest listing is older than the first listing.
    std::unordered_multiset<std::uint64_t>
        previous_page_;         // empty after the first or a cut listing
    std::size_t longest_ = 0;   // of the listings
    std::string old_selector_;  // for view::old
};

}  // namespace sluice::tools
