// Generated programs whose calls overlap: their steps, their text, and how a failing one shrinks.
#pragma once

#include <array>
#include <cstdint>
#include <random>
#include <sstream>
#include <string>
#include <vector>

namespace sluice::test::overlap {

/// A task has at most one receiver, sender and transaction. Opening another drops the old handle.
enum class operation : std::uint8_t {
    open_receiver,
    open_sender,
    send,
    post,
    receive,
    begin,
    commit,
    rollback,
    stop_receiver,
    close_receiver,
    close_sender,
    end_session,
    close_connection,
    // The others do not complete later.
    accept,
    release,
    accept_in_transaction,
    release_in_transaction,
    drop_receiver,
    drop_sender,
    drop_transaction,
    pause,
    publish,
    stall,
    close_control_links,
    expire_transactions,
};
inline constexpr std::array operation_names{"open the receiver",
                                            "open the sender",
                                            "send",
                                            "send with the kept posting() options",
                                            "receive",
                                            "begin",
                                            "commit",
                                            "roll back",
                                            "stop the receiver",
                                            "close the receiver",
                                            "close the sender",
                                            "end the session",
                                            "close the connection",
                                            "accept",
                                            "release",
                                            "accept in the transaction",
                                            "release in the transaction",
                                            "drop the receiver",
                                            "drop the sender",
                                            "drop the transaction",
                                            "pause",
                                            "(another client publishes to the topic)",
                                            "(the line stalls)",
                                            "(the peer closes a control link)",
                                            "(the peer times the transactions out)"};
constexpr bool is_call(operation what) { return what <= operation::close_connection; }

/// A call without a timeout of its own is cancelled instead. It times out on a hasty session.
enum class giving_up : std::uint8_t { never, cancels, times_out };

struct step {
    operation what = operation::pause;
    bool awaits = true;  ///< otherwise the task goes on as far as it has the handles
    giving_up gives_up = giving_up::never;
    unsigned ticks = 0;  ///< of a pause, or until it gives up; a round trip takes a few
};

enum class source_kind : std::uint8_t { plain_name, named_link, queue, plain, shared, durable };
inline constexpr std::array source_names{"a plain name",          "a plain name, with a link name",
                                         "a known queue",         "a plain subscription",
                                         "a shared subscription", "a durable subscription"};
enum class route : std::uint8_t { to_source, to_output, anonymous };
inline constexpr std::array route_names{"to its source", "to another queue", "without an address"};
enum class placement : std::uint8_t { shared, own, split };
inline constexpr std::array placement_names{"the shared session", "its own session",
                                            "its own session, with transactions on the shared one"};

struct task {
    unsigned connection = 0;
    placement place = placement::shared;
    source_kind source = source_kind::plain_name;
    route sends = route::to_output;
    std::uint32_t prefetch = 1;
    std::vector<step> steps{};

    bool subscribes() const { return source >= source_kind::plain; }
    bool has_link_name() const
    {
        return source == source_kind::named_link || source > source_kind::plain;
    }
};

struct program {
    bool is_hasty = false;  ///< the timeout of its sessions is about as long as a stall
    std::vector<task> tasks{};
};

template <class Names, class Enum>
std::string name_of(Names const& names, Enum value)
{
    return names.at(static_cast<std::size_t>(value));
}

inline std::string text_of(step const& s)
{
    auto text = name_of(operation_names, s.what);
    auto const ticks = std::to_string(s.ticks) + " ticks";
    if (!is_call(s.what))
        return s.what == operation::pause ? text + " for " + ticks : text;
    if (s.gives_up != giving_up::never)
        text += (s.gives_up == giving_up::cancels ? ", cancelled after " : ", limited to ") + ticks;
    return s.awaits ? text : text + ", not awaited";
}

inline std::string text_of(program const& p)
{
    std::ostringstream out;
    out << (p.is_hasty ? "sessions have a short timeout\n" : "");
    for (auto const& t : p.tasks) {
        out << "task " << &t - p.tasks.data() << ", on connection " << t.connection << " and "
            << name_of(placement_names, t.place) << "; prefetches " << t.prefetch << " from "
            << name_of(source_names, t.source) << "; sends " << name_of(route_names, t.sends)
            << '\n';
        for (auto const& s : t.steps) out << "    " << text_of(s) << '\n';
    }
    return out.str();
}

/// Starts from ordinary jobs, and leaves out, swaps and inserts steps. The same seed gives the same
/// program with every standard library.
class generator {
public:
    /// @param controls_peer the test can make the peer end transactions
    generator(unsigned seed, bool controls_peer) : random_{seed}
    {
        using enum operation;
        for (auto what = 0U; what <= static_cast<unsigned>(publish); ++what)
            insertions_.push_back(static_cast<operation>(what));
        if (below(3) != 0)
            std::erase_if(insertions_, [](auto what) {
                return what == end_session || what == close_connection;
            });
        stalls_ = below(5) == 0;
        insertions_.insert(insertions_.end(), stalls_ ? 4 : 0, stall);
        if (controls_peer && below(4) == 0)
            insertions_.insert(insertions_.end(), {close_control_links, close_control_links,
                                                   close_control_links, expire_transactions});
    }

    program next()
    {
        program p{.is_hasty = stalls_ && below(4) != 0};
        auto const connections = 1 + below(2);
        auto const usual_source = below(source_names.size());
        for (auto n = 2 + below(3); n > 0; --n) {
            task t{.connection = below(connections),
                   .place = static_cast<placement>(below(5) / 2),
                   .source = static_cast<source_kind>(below(3) == 0 ? below(source_names.size())
                                                                    : usual_source),
                   .sends = static_cast<route>(below(route_names.size())),
                   .prefetch = 1 + 2 * below(2)};
            for (auto jobs = 1 + below(3); jobs > 0; --jobs) add_job(t);
            p.tasks.push_back(std::move(t));
        }
        return p;
    }

private:
    unsigned below(std::size_t limit) { return static_cast<unsigned>(random_() % limit); }

    std::vector<operation> any_job()
    {
        using enum operation;
        auto const settle = below(4) == 0 ? release_in_transaction : accept_in_transaction;
        auto const leave =
            std::array{drop_receiver, drop_receiver, stop_receiver, close_receiver}.at(below(4));
        auto const end =
            std::array{commit, commit, commit, rollback, drop_transaction}.at(below(5));
        switch (below(5)) {
        case 0: return {open_receiver, send, publish, receive, accept, leave};
        case 1: return {begin, post, pause, post, end};
        case 2: return {open_receiver, publish, begin, receive, settle, receive, settle, post, end};
        case 3: return {open_receiver, publish, receive, begin, settle, post, drop_receiver, end};
        default: return {begin, open_receiver, publish, receive, settle, leave, post, end};
        }
    }
    void add_job(task& to)
    {
        for (auto const what : any_job()) {
            if (below(8) == 0)
                to.steps.push_back(any_step(insertions_.at(below(insertions_.size()))));
            if (below(16) != 0 && (what != operation::publish || to.subscribes()))
                to.steps.push_back(any_step(what));
            if (to.steps.size() > 1 && below(16) == 0)
                std::swap(to.steps.back(), to.steps[to.steps.size() - 2]);
        }
    }
    step any_step(operation what)
    {
        return {.what = what,
                .awaits = below(2) == 0,
                .gives_up = static_cast<giving_up>(below(8) == 0 ? 1 + below(2) : 0),
                .ticks = what == operation::pause ? below(16) : below(2) * (1 + below(6))};
    }

    std::mt19937 random_;
    std::vector<operation> insertions_;
    bool stalls_ = false;
};

/// The programs that lack one task, step or complication of `p`.
inline std::vector<program> simpler_than(program const& p)
{
    std::vector<program> found;
    for (std::size_t t = 0; t < p.tasks.size(); ++t) {
        auto& tasks = found.emplace_back(p).tasks;
        tasks.erase(tasks.begin() + static_cast<std::ptrdiff_t>(t));
    }
    if (p.is_hasty)
        found.emplace_back(p).is_hasty = false;
    for (std::size_t t = 0; t < p.tasks.size(); ++t)
        for (auto s = p.tasks[t].steps.size(); s-- > 0;) {
            auto& steps = found.emplace_back(p).tasks[t].steps;
            steps.erase(steps.begin() + static_cast<std::ptrdiff_t>(s));
            auto const& at = p.tasks[t].steps[s];
            if (is_call(at.what) && at.gives_up != giving_up::never)
                found.emplace_back(p).tasks[t].steps[s].gives_up = giving_up::never;
            if (is_call(at.what) && !at.awaits)
                found.emplace_back(p).tasks[t].steps[s].awaits = true;
        }
    return found;
}

/// @returns a program that fails, while none of simpler_than() it does
template <class Fails>
program shrink(program p, Fails fails)
{
    auto candidates = simpler_than(p);
    for (std::size_t at = 0, passed = 0; passed < candidates.size();) {
        if (auto const& next = candidates[at % candidates.size()]; fails(next)) {
            p = next;
            candidates = simpler_than(p);
            passed = 0;
        } else {
            ++at;
            ++passed;
        }
    }
    return p;
}

}  // namespace sluice::test::overlap
