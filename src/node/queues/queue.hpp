// A queue: its limits, its consumers, and what their outcomes do to a message.
#pragma once

#include "node/destination.hpp"
#include "node/queues/backlog.hpp"
#include "node/selectors/filter.hpp"

#include <sluice/engine/delivery.hpp>

#include <boost/intrusive/list.hpp>

#include <functional>
#include <map>
#include <vector>

namespace sluice::node::detail {

/// A consumer or browser, as its queue sees it.
class queue_reader {
public:
    virtual ~queue_reader() = default;
    virtual std::uint64_t id() const noexcept = 0;
    /// It can take one more, now.
    virtual bool has_room() = 0;
    /// Moves from `e`; a browser copies it.
    /// @pre has_room() @returns false if it cannot take this one at all
    virtual bool take(entry& e) = 0;
    /// It should ask again: there is more to browse, or a paused scan can continue.
    virtual void on_message() = 0;
    /// The queue is being removed.
    virtual void on_removed() = 0;

    bool browses() const noexcept { return browses_; }

protected:
    /// @param connection the id that a no-local filter excludes
    queue_reader(bool browses, source_filter filter, std::uint64_t connection)
        : filter_{std::move(filter)}, connection_{connection}, browses_{browses}
    {
    }

private:
    friend class queue;
    bool wants(entry const& e) const;

    boost::intrusive::list_member_hook<> among_readers_;
    boost::intrusive::list_member_hook<> in_line_;
    source_filter filter_;
    backlog_cursor cursor_;
    std::uint64_t connection_;
    bool browses_;
    bool paused_ = false;  // its scan continues in a later turn
};

class queue : public destination {
public:
    queue(node_core& core, std::string name, queue_options options, lifetime life,
          type kind = type::queue);

    std::shared_ptr<queue> shared() { return std::static_pointer_cast<queue>(shared_from_this()); }
    queue_info info() const;
    std::uint64_t ready() const noexcept { return ready_.size(); }
    free_room room() const noexcept override;
    bool has_readers() const noexcept override { return !readers_.empty(); }
    bool has_messages() const noexcept override { return length_ > 0; }

    /// While a withholding queue has only uncommitted messages, no consumer can free room, and
    /// their transactions could wait for each other. The oldest is then favoured: it does not wait
    /// in line, and only its own messages count towards the limits. @returns null at other times
    transaction const* favoured() const noexcept;
    /// Whether a message would fit if the queue held nothing but those of `txn`, which may be null.
    bool could_hold(std::size_t size, transaction const* txn) const noexcept;

    bool due = false;      ///< resume() is scheduled
    bool claimed = false;  ///< a client has asked for a queue by this name, or consumed from it
    bool has_namesake = false;  ///< a topic has the same name

    // ---- messages

    /// Moves from `e`. @returns false if there is no room; then nothing has changed
    bool push(entry& e);
    /// Why `e` does not fit.
    amqp_error refusal(entry const& e) const;
    /// Calls `visit` for the first ready messages, in delivery order.
    void peek(std::size_t count_max, std::function<void(entry const&)> const& visit);

    /// Applies a consumer's outcome. These three take entries that came from take().
    void settle(entry e, engine::outcome_kind kind, raw_value state, std::uint64_t link);
    /// Returns it to its place, or dead-letters it at the redelivery limit.
    void give_back(entry e);
    /// Counts a failed delivery and gives it back. [3.2.1]
    void fail(entry e);

    std::uint64_t purge();
    /// Shows the ready messages to `visit(message const&)` in order, and removes each for which it
    /// returns backlog::verdict::taken.
    template <class Visit>
    void extract(Visit const& visit)
    {
        auto const each = [&](entry& e) {
            auto const verdict = visit(*e.message);
            if (verdict == backlog::verdict::taken)
                uncount(entry{std::move(e)});
            return verdict;
        };
        for (backlog_cursor cursor; ready_.scan(cursor, each) == backlog::verdict::taken;)
            on_dropped();
    }
    void expire(clock_time now);
    /// Drops expired messages, and notices room that other queues have freed.
    void on_time(clock_time now);

    // ---- readers

    void add(queue_reader& r);
    void remove(queue_reader& r);
    /// It has room (again).
    void line_up(queue_reader& r) noexcept;
    /// Lines it up, and dispatches unless its filter selects no ready message.
    void serve(queue_reader& r);
    void browse(queue_reader& r);
    /// Tells the readers of new messages.
    void notify();
    /// Does what was postponed with node_core::resume_later().
    void resume();
    /// False once it is certain that no ready message is for `r`.
    bool may_have_message_for(queue_reader& r);

    void set_removed() override;

private:
    friend class reservation;
    struct posted {
        transaction const* by = nullptr;
        std::uint64_t length = 0;
        std::uint64_t bytes = 0;
    };

    template <boost::intrusive::list_member_hook<> queue_reader::*Hook>
    using reader_list = boost::intrusive::list<
        queue_reader,
        boost::intrusive::member_hook<queue_reader, boost::intrusive::list_member_hook<>, Hook>>;

    void dispatch();
    bool fits(entry const& e) const noexcept;
    void count(entry const& e) noexcept;
    void uncount(entry const& e) noexcept;
    void append(entry& e);
    void done(entry e);
    void on_dropped();
    void annotate(entry& e, raw_value annotations);
    bool dead_letter(entry& e, std::string_view reason);
    bool has_dead_letter_queue() const noexcept;
    delivery_history& history_of(entry& e);
    template <class Visit>
    backlog::verdict scan(queue_reader& r, Visit const& visit);

    std::uint64_t bytes_max_;
    std::uint64_t next_sequence_ = 1;
    std::uint64_t length_ = 0;
    std::uint64_t bytes_ = 0;
    std::map<std::uint64_t, posted> uncommitted_;  // by transaction number, if it withholds
    std::uint64_t uncommitted_length_ = 0;
    backlog ready_;
    reader_list<&queue_reader::among_readers_> readers_;
    reader_list<&queue_reader::in_line_> line_;  // readers with room, in turn
    std::size_t browsers_ = 0;
};

/// Room in a queue for one message. It is freed again unless the message is stored.
class reservation {
public:
    /// Appends a reservation to `all`. @returns why not
    static amqp_error add(std::vector<reservation>& all, queue& in, message_ptr const& m,
                          transaction const* txn);
    /// Stores every message before any consumer is told.
    static void store(std::vector<reservation>& all);

    reservation(queue& in, entry e, transaction const* txn);
    reservation(reservation&&) noexcept = default;
    ~reservation();

    queue const& target() const noexcept { return *in_; }

private:
    void leave_transaction() noexcept;

    std::shared_ptr<queue> in_;
    entry entry_;
    transaction const* txn_;  // set while the queue counts it as uncommitted
};

/// Whether it is one of the four outcomes. [3.4]
inline bool is_outcome(engine::outcome_kind kind) noexcept
{
    return kind >= engine::outcome_kind::accepted && kind <= engine::outcome_kind::modified;
}

}  // namespace sluice::node::detail
