// Generates programs that use the client from several threads and end its objects at any moment.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <random>
#include <string>
#include <vector>

namespace sluice::test::shutdown {

enum class threading : std::uint8_t { own_threads, handler_executor, direct };

enum class kind : std::uint8_t {
    connection,
    session,
    sender,
    receiver,       ///< read with receive()
    consumer,       ///< a receiver with a handler
    kept_consumer,  ///< `open_receiver(...).on_message(h)`, without a handle
    requester,
    responder,
    listener,  ///< its handlers get the messages of one connection
};

enum class action : std::uint8_t {
    nothing,
    pause,
    open,
    async_open,
    use,  ///< send, receive or request, as the object allows
    async_use,
    transact,
    occupy,  ///< post a slow function to the object's executor
    close,
    async_close,
    close_with_error,
    stop,
    async_stop,
    drop,  ///< destroy the handle
    destroy_container,
};

/// The thread that starts an asynchronous call pauses, and then emits the call's signal.
struct cancellation {
    std::chrono::microseconds after{0};
    bool is_total = false;  ///< otherwise terminal
};

struct step {
    action what = action::nothing;
    std::size_t object = 0;
    int count = 1;                      ///< of calls, or of the events that end a pause
    std::chrono::milliseconds time{0};  ///< of a pause, or of the function that the step starts
    bool waits_forever = false;         ///< a receive has no timeout
    std::optional<cancellation> cancels{};
};

struct object {
    kind is = kind::connection;
    std::size_t parent = 0;   ///< of a session or link; of a connection, its listener or itself
    std::size_t queue = 0;    ///< the object whose queue the link is attached to
    bool opens_first = true;  ///< otherwise a step may open it
    int backlog = 0;          ///< messages in its queue at the start
    std::uint32_t credit = 1;
    std::chrono::milliseconds handler_time{0};
    int acts_at = 1;            ///< the call of its handler that runs `in_handler`
    bool settles_first = true;  ///< before `in_handler`
    step in_handler{};
};

struct program {
    threading mode = threading::own_threads;
    unsigned threads = 1;  ///< of the handler executor, or for I/O
    std::vector<object> objects;
    std::vector<std::vector<step>> scripts;  ///< one for each thread
    /// After this time or as many events, the container is destroyed unless a step has done that.
    std::chrono::milliseconds duration{0};
    int events_max = 0;
    bool waits_for_closes = false;  ///< before that
    bool ends_on_executor = false;  ///< that of the application, if there is one
    std::uint64_t limits = 0;       ///< the seed of its buffer_limits
};

inline bool has_handler(kind k)
{
    return k == kind::consumer || k == kind::kept_consumer || k == kind::responder
           || k == kind::listener;
}

inline std::string name_of(program const& p, std::size_t object)
{
    static constexpr std::array names{"connection", "session",   "sender",
                                      "receiver",   "consumer",  "kept_consumer",
                                      "requester",  "responder", "listener"};
    return names.at(static_cast<std::size_t>(p.objects[object].is))
           + ("#" + std::to_string(object));
}

inline std::string text_of(program const& p, step const& s)
{
    static constexpr std::array names{
        "nothing",          "pause",    "open",       "async_open", "use",
        "async_use",        "transact", "occupy",     "close",      "async_close",
        "close_with_error", "stop",     "async_stop", "drop",       "destroy_container"};
    std::string text = names.at(static_cast<std::size_t>(s.what));
    if (s.what > action::pause && s.what != action::destroy_container)
        text += ' ' + name_of(p, s.object);
    if (s.count > 1)
        text += " x" + std::to_string(s.count);
    if (s.time.count() > 0)
        text += ' ' + std::to_string(s.time.count()) + " ms";
    if (s.cancels)
        text += (s.cancels->is_total ? ", total cancellation after " : ", cancelled after ")
                + std::to_string(s.cancels->after.count()) + " us";
    return s.waits_forever ? text + " without timeout" : text;
}

inline std::string text_of(program const& p)
{
    static constexpr std::array modes{"own threads", "handler_executor", "direct mode"};
    auto text = modes.at(static_cast<std::size_t>(p.mode)) + (", " + std::to_string(p.threads))
                + " threads, " + std::to_string(p.duration.count()) + " ms or "
                + std::to_string(p.events_max) + " events"
                + (p.ends_on_executor ? ", ends on the executor\n" : "\n");
    for (std::size_t i = 0; i < p.objects.size(); ++i) {
        auto const& o = p.objects[i];
        text += "  " + name_of(p, i) + (o.parent == i ? "" : " on " + name_of(p, o.parent))
                + (o.queue == i ? "" : " to " + name_of(p, o.queue))
                + (o.opens_first ? "" : ", not open yet")
                + (o.backlog == 0 ? "" : ", " + std::to_string(o.backlog) + " messages");
        if (has_handler(o.is))
            text += ", handler of " + std::to_string(o.handler_time.count()) + " ms, call "
                    + std::to_string(o.acts_at) + ": " + text_of(p, o.in_handler);
        text += '\n';
    }
    for (auto const& script : p.scripts) {
        text += "  thread:";
        for (auto const& s : script) text += ' ' + text_of(p, s) + ';';
        text += '\n';
    }
    return text;
}

/// Each program draws from a random subset of the kinds and actions. That concentrates it on a few
/// features, and finds more than programs that use a little of everything.
class program_generator {
public:
    explicit program_generator(std::uint64_t seed) : random_{seed} {}

    program generate()
    {
        made_.mode = one_of({threading::own_threads, threading::own_threads,
                             threading::handler_executor, threading::direct});
        made_.threads = made_.mode == threading::direct ? 1 : one_of({1u, 1u, 2u, 3u});
        made_.duration = std::chrono::milliseconds{one_of({1, 2, 5, 10, 30})};
        made_.events_max = below(2) == 0 ? 1'000 : static_cast<int>(below(16));
        made_.waits_for_closes = below(2) == 0;
        made_.ends_on_executor = made_.mode != threading::own_threads && below(3) == 0;
        add_objects();
        actions_ =
            some_of({action::pause, action::open, action::async_open, action::use, action::use,
                     action::async_use, action::async_use, action::transact, action::occupy,
                     action::close, action::close, action::async_close, action::close_with_error,
                     action::stop, action::async_stop, action::drop, action::destroy_container});
        for (auto& o : made_.objects)
            if (has_handler(o.is) && below(2) == 0)
                o.in_handler = make_step(true);
        made_.scripts.resize(1 + below(4));
        for (auto& script : made_.scripts)
            for (auto n = 1 + below(5); n > 0; --n) script.push_back(make_step(false));
        made_.limits = random_();
        return made_;
    }

    /// The program of generate(), with further calls that are cancelled.
    program generate_with_cancellations()
    {
        generate();
        actions_ = some_of(
            {action::async_open, action::transact, action::async_close, action::async_stop});
        actions_.insert(actions_.end(), actions_.size(), action::async_use);
        for (auto& script : made_.scripts) {
            for (auto n = 1 + below(3); n > 0; --n) {
                auto added = make_step(false);
                if (added.what == action::pause)
                    continue;
                added.cancels = {.after = std::chrono::microseconds{one_of({0, 0, 20, 200, 2'000})},
                                 .is_total = below(4) == 0};
                script.insert(script.begin() + static_cast<std::ptrdiff_t>(below(script.size())),
                              added);
            }
        }
        return made_;
    }

private:
    std::size_t below(std::size_t limit) { return static_cast<std::size_t>(random_() % limit); }
    template <class T>
    T one_of(std::initializer_list<T> all)
    {
        return all.begin()[below(all.size())];
    }
    template <class T>
    T pick(std::vector<T> const& all)
    {
        return all[below(all.size())];
    }
    template <class T>
    std::vector<T> some_of(std::initializer_list<T> all)
    {
        std::vector<T> some{one_of(all)};
        for (auto const one : all)
            if (below(2) == 0)
                some.push_back(one);
        return some;
    }
    std::chrono::milliseconds some_time()
    {
        return std::chrono::milliseconds{one_of({0, 0, 0, 1, 2, 8})};
    }

    std::size_t add(kind is, std::size_t parent)
    {
        auto const index = made_.objects.size();
        auto const has_queue = is != kind::listener && (has_handler(is) || is == kind::receiver);
        made_.objects.push_back({.is = is,
                                 .parent = parent,
                                 .queue = index,
                                 .backlog = has_queue ? one_of({0, 1, 2, 4, 9}) : 0,
                                 .credit = one_of({1u, 3u, 100u}),
                                 .handler_time = some_time(),
                                 .acts_at = one_of({1, 1, 2, 3}) + (is == kind::kept_consumer),
                                 .settles_first = below(2) == 0});
        return index;
    }

    void add_objects()
    {
        std::vector<std::size_t> connections;
        std::vector<std::size_t> sessions;
        for (auto n = one_of({1, 1, 1, 2}); n > 0; --n)
            connections.push_back(add(kind::connection, made_.objects.size()));
        for (auto n = one_of({1, 1, 2, 3}); n > 0; --n)
            sessions.push_back(add(kind::session, pick(connections)));
        auto const kinds = some_of({kind::sender, kind::receiver, kind::consumer, kind::consumer,
                                    kind::kept_consumer, kind::requester, kind::responder});
        std::vector<std::size_t> queues;
        for (auto n = 1 + below(5); n > 0; --n) {
            auto const is = pick(kinds);
            auto const link = add(is, pick(sessions));
            made_.objects[link].opens_first = is == kind::kept_consumer || below(6) != 0;
            if (is != kind::sender && is != kind::requester)
                queues.push_back(link);
        }
        for (auto& o : made_.objects)
            if ((o.is == kind::sender || o.is == kind::requester) && !queues.empty())
                o.queue = pick(queues);
        if (below(6) == 0) {
            auto const listener = add(kind::listener, made_.objects.size());
            auto const sender =
                add(kind::sender, add(kind::session, add(kind::connection, listener)));
            made_.objects[sender].backlog = one_of({0, 2, 9});
        }
    }

    static bool applies(action what, object const& o)
    {
        switch (what) {
        case action::open:
        case action::async_open: return !o.opens_first;
        case action::use:
        case action::async_use:
            return o.is == kind::sender || o.is == kind::receiver || o.is == kind::requester;
        case action::transact: return o.is == kind::sender;
        case action::stop:
        case action::async_stop:
            return o.is == kind::receiver || o.is == kind::consumer || o.is == kind::responder
                   || o.is == kind::listener;
        default: return o.is != kind::kept_consumer;
        }
    }

    step make_step(bool in_handler)
    {
        auto const what = pick(actions_);
        std::vector<std::size_t> objects;
        for (std::size_t i = 0; i < made_.objects.size(); ++i)
            if (applies(what, made_.objects[i]))  // links are what has most states
                objects.insert(objects.end(), made_.objects[i].is > kind::session ? 2 : 1, i);
        if (objects.empty() || what == action::pause)
            return {.what = action::pause, .count = one_of({1, 2, 4, 100}), .time = some_time()};
        step made{.what = what, .object = pick(objects)};
        if (what == action::use || what == action::async_use || what == action::transact)
            made.count = one_of({1, 2, 3, 8});
        if (what == action::async_use || what == action::occupy)
            made.time = some_time();
        // Blocked handlers would use up the application's executor, which does not grow.
        if (what == action::use || what == action::async_use)
            made.waits_forever = made_.objects[made.object].is == kind::receiver && below(2) == 0
                                 && !(in_handler && made_.mode == threading::handler_executor);
        return made;
    }

    std::mt19937_64 random_;
    program made_;
    std::vector<action> actions_;
};

inline program generate_program(std::uint64_t seed) { return program_generator{seed}.generate(); }

inline program generate_cancelling_program(std::uint64_t seed)
{
    return program_generator{seed}.generate_with_cancellations();
}

}  // namespace sluice::test::shutdown
