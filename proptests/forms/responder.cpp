// A responder whose handlers reply, throw, block and keep requests, and whose peer delays or
// refuses the replies. The manual fixes each request's outcome.
#include "forms/request_peer.hpp"

#include <sluice/client/responder.hpp>

#include <gtest/gtest.h>

#include <set>
#include <thread>

namespace sluice::prop::forms::responder_outcomes {
namespace {

/// Then the client itself restores a detached link after a backoff, and repeats its sends one at a
/// time. A reply that never gets an outcome would make those behind it time out.
bool reconnects() { return chance("reconnect", 25); }

struct request {
    unsigned id = 0;
    message sent;
    std::string_view flaw = "none";
    std::string_view action = "replies";  ///< of the handler
    std::string_view fate = "accepted";   ///< of the reply
    bool blocks = false;                  ///< its handler waits until this is false

    unsigned handled = 0;
    std::optional<client::incoming_request> kept;
    std::vector<std::size_t> reply_links;  ///< of each copy of its reply
    client::delivery held_reply;
    bool reply_has_outcome = false;
    std::string outcome;

    bool is_answered() const { return handled > 0 && action.starts_with("replies"); }
    bool has_reply() const { return is_answered() && sent.properties.reply_to; }
    bool is_undelivered() const { return has_reply() && fate != "accepted" && fate != "delayed"; }
};

std::string name_of(client::outcome const& o)
{
    if (o.rejected())
        return "rejected " + o.error().condition
               + (o.error().description == "no tea" ? " no tea" : "");
    if (o.modified())
        return o.undeliverable_here() ? "undeliverable" : "failed";
    return o.accepted() ? "accepted" : "released";
}

message reply_for(request const& r)
{
    auto m = numbered(r.id);
    if (r.id % 2 == 0) {  // as in a copy of another message
        m.properties.to = "overwritten";
        m.properties.correlation_id = "overwritten";
    }
    if (r.fate == "too large")
        m.properties.subject = std::string(request_peer::message_size_max, 'x');
    return m;
}

message forbidden_reply()
{
    message m;
    m.properties.message_id = 1.5;
    return m;
}

/// One responder, from its open to its end.
class life {
public:
    life(request_peer& peer, std::string name)
        : peer_{peer},
          name_{std::move(name)},
          takes_function_{chance(name_ + " takes a function", 35)},
          skips_expired_{chance(name_ + " skip_expired", 50)},
          session_{peer.connection().begin()}
    {
        peer.on_link = [this](client::link_request const& asked) { on_link(asked); };
        client::responder_options options{.skip_expired = skips_expired_};
        options.sender.name = pick(name_ + " link name", {"", "fixed"});
        options.sender.timeout = 20s;
        options.receiver.credit_window = prefetch_ =
            pick(name_ + " prefetch", {100U, 100U, 3U, 1U});
        if (chance(name_ + " has its own reply link", 25))
            options.replies = own_link_ = session_.open_sender("own", options.sender);
        serving_ =
            takes_function_
                ? client::responder::open(
                      session_, "service", [this](message const& m) { return compute(m); }, options)
                : client::responder::open(
                      session_, "service",
                      client::responder::handler{
                          [this](client::incoming_request const& asked) { handle(asked); }},
                      options);
        come_to_rest();
    }

    void run()
    {
        auto const ended = serving_.ended();
        for (unsigned i = 0, bursts = number(name_ + " bursts", 0, 3); i < bursts; ++i) {
            for (auto n = number(text(name_, " burst ", i), 1, 8); n > 0; --n) send(draw_request());
            finish_requests();
        }
        if (!detached_.empty() || !starved_.empty())
            check_shared_link();
        if (prefetch_ >= 3 && chance(name_ + " stalls", 30))
            stall();
        require(!serving_.error() && !ended.try_next(),
                "A responder outlasts failed requests and replies");
        end(ended);
        serving_ = {};
        own_link_ = {};
        require(eventually([&] { return peer_.all_links_have_ended(); }),
                "A responder leaves no link behind");
        come_to_rest();
    }

private:
    // ---- the peer

    request& add_request()
    {
        auto& r = requests_.emplace_back();
        r.id = static_cast<unsigned>(requests_.size() - 1);
        r.sent = numbered(r.id);
        r.sent.properties.message_id = std::uint64_t{r.id};
        r.sent.properties.reply_to = text("caller ", r.id);
        return r;
    }

    request& draw_request()
    {
        auto& r = add_request();
        auto const name = text(name_, " request ", r.id);
        auto& p = r.sent.properties;
        if (chance(name + " has a text id", 30))
            p.message_id = text(chance(name + " id is not UTF-8", 50) ? "\xff " : "100%FF ",
                                std::string(pick(name + " id bytes", {1U, 300U}), 'x'));
        if (chance(name + " has a correlation id", 40))
            p.correlation_id = text(pick(name + " correlation id", {"plain ", "%41 "}), r.id);
        if (chance(name + " has a reply type", 40))
            r.sent.message_annotations[symbol{"x-opt-jms-reply-to"}] =
                static_cast<std::int8_t>(number(name + " reply type", 0, 3));
        if (chance(name + " is unusual", 25))
            r.flaw = pick(name + " is", {"one-way", "malformed", "overdue", "long-lived"});
        if (r.flaw == "one-way")
            p.reply_to.reset();
        if (r.flaw == "overdue" || r.flaw == "long-lived")
            p.absolute_expiry_time = timestamp::from(std::chrono::system_clock::now()
                                                     + (r.flaw == "overdue" ? -1s : 900s));
        if (chance(name + " has an unusual handler", 45))
            r.action = takes_function_
                           ? pick(name + " handler", {"throws", "throws a number"})
                           : pick(name + " handler",
                                  {"replies later", "replies later", "replies twice",
                                   "replies, then rejects", "replies at the second try", "rejects",
                                   "rejects, then replies", "drops", "drops later", "throws"});
        if (chance(name + " has an unusual reply", 50))
            r.fate =
                pick(name + " reply", {"delayed", "delayed", "rejected", "released", "full", "full",
                                       "detached", "detached", "too large", "ignored"});
        if (chance(name_ + " keeps losing reply links", 35))
            r.fate = pick(name + " troubled reply", {"delayed", "delayed", "full", "detached"});
        if ((own_link_ && r.fate == "detached")
            || (r.fate == "ignored" && (reconnects() || ++ignored_ > 2)))
            r.fate = "rejected";
        return r;
    }

    void send(request& r)
    {
        note("request ", r.id, ": flaw ", r.flaw, ", the handler ", r.action, ", the reply is ",
             r.fate);
        peer_.senders.back().async_send(
            r.flaw == "malformed" ? malformed_message() : client::encoded_message{encoded(r.sent)},
            [&r](client::error_code code, client::outcome const& o) {
                r.outcome = code ? "unsettled" : name_of(o);
                note("request ", r.id, " is ", r.outcome);
                require(
                    r.outcome != "accepted" || !r.sent.properties.reply_to || r.reply_has_outcome,
                    "A request is accepted only once its reply has an outcome", "request ", r.id);
            });
    }

    void on_link(client::link_request const& asked)
    {
        peer_.accept(asked);
        if (!asked.peer_sends())
            return;
        require(asked.target().address
                    == (chance(name_ + " has its own reply link", 25) ? "own" : ""),
                "Replies use the anonymous relay, or only the given link");
        auto const link = peer_.receivers.size() - 1;
        peer_.receivers[link].on_message(
            [this, link](client::delivery const& d) { on_reply(link, d); });
        peer_.receivers[link].add_credit(pick(name_ + " reply credit", {50U, 2U, 1U}));
    }

    void check_reply(request const& r, message const& m, bytes_view raw) const
    {
        auto const& asked = r.sent.properties;
        auto const& id = asked.correlation_id.is_null() ? asked.message_id : asked.correlation_id;
        auto const id_bytes = encoded(id);
        auto const is_binary = id.text().value_or("").starts_with('\xff');
        require(r.has_reply(), "Only the first answer counts, and only a reply_to gets it",
                "request ", r.id);
        require(m.properties.to == asked.reply_to
                    && (is_binary ? !std::ranges::search(raw, id_bytes).empty()
                                  : m.properties.correlation_id == id),
                "A reply has its request's address and id", "request ", r.id);
        auto const* const type = r.sent.message_annotations.find("x-opt-jms-reply-to");
        auto const* const copied = m.message_annotations.find("x-opt-jms-dest");
        require(type && type->integer() < 2 ? copied && *copied == *type : !copied,
                "A reply names the type of its address, unless that is temporary", "request ",
                r.id);
        require(r.reply_links.empty()
                    || ((r.reply_links.size() == 1 || reconnects())
                        && detached_.contains(r.reply_links.back())),
                "A reply is repeated only once, and only if its link was detached", "request ",
                r.id);
    }

    void on_reply(std::size_t link, client::delivery const& d)
    {
        auto const m = d.message();
        auto& r = requests_.at(id_of(m));
        note("reply ", r.id, " arrives on link ", link);
        check_reply(r, m, d.body());
        met("a reply is repeated after another's detach",
            !r.reply_links.empty() && r.fate != "detached");
        r.reply_links.push_back(link);
        r.reply_has_outcome |= r.fate != "delayed" && r.fate != "ignored";
        if (r.fate == "accepted") {
            d.try_accept();
        } else if (r.fate == "rejected") {
            d.try_reject({.condition = condition::not_found});
        } else if (r.fate == "released") {
            d.try_release();
        } else if (r.fate == "full") {  // Artemis then grants that link no more credit.
            met("a reply queue is full");
            starved_.insert(link);
            d.try_reject({.condition = condition::resource_limit_exceeded});
        } else {
            r.held_reply = d;
        }
        if (r.fate == "detached")
            detach(link,
                   text(pick(name_ + " detach condition",
                             {"amqp:not-found", "amqp:unauthorized-access", "amqp:decode-error"})));
        else if (own_link_ || !starved_.contains(link))
            peer_.receivers[link].add_credit(1);
    }

    void detach(std::size_t link, std::string const& why)
    {
        detached_.insert(link);
        peer_.receivers[link].async_close({.condition = why}, [](client::error_code) {});
    }

    // ---- the handlers

    request& enter(message const& m)
    {
        auto& r = requests_.at(id_of(m));
        note("the handler gets request ", r.id);
        require(!is_ending_, "No handler starts after the end has begun");
        auto const is_retry = r.action == "throws" && !takes_function_ && r.handled == 1;
        require(!std::exchange(is_in_handler_, true)
                    && (is_retry || r.id >= std::exchange(next_id_, r.id + 1)),
                "Handlers run one at a time, in order, and again only after an exception");
        ++r.handled;
        while (r.blocks) sleep(slack);
        if (r.action == "replies and closes") {
            serving_.close();
            is_ending_ = true;
        }
        sleep(pick(text(name_, " request ", r.id, " takes"), {0ms, 0ms, 0ms, 1ms}));
        is_in_handler_ = false;
        if (r.action == "throws" && !is_retry)
            throw std::runtime_error{"no tea"};
        if (r.action == "throws a number")
            throw 7;
        return r;
    }

    message compute(message const& m) { return reply_for(enter(m)); }

    void handle(client::incoming_request const& asked)
    {
        auto& r = enter(asked.message());
        amqp_error const why{.condition = condition::not_allowed};
        if (r.action.ends_with("later")) {
            r.kept = asked;
            return;
        }
        if (r.action == "replies at the second try" && r.sent.properties.reply_to)
            require(code_of([&] { asked.reply(forbidden_reply()); }) == error::invalid_argument,
                    "A forbidden reply throws, and is no answer");
        if (r.action.starts_with("rejects") || r.action == "throws")  // the second time
            asked.reject(why);
        if (r.action == "replies twice") {
            std::jthread const rival{[&] { asked.reply(reply_for(r)); }};
            asked.reply(reply_for(r));
        } else if (r.action.find("replies") != std::string_view::npos) {
            asked.reply(reply_for(r));
        }
        if (r.action == "replies, then rejects")
            asked.reject(why);
    }

    // ---- the main thread

    static bool answer_kept(request& r)
    {
        auto const kept = std::exchange(r.kept, std::nullopt);
        require(!kept || r.outcome.empty(), "A kept request stays unsettled", "request ", r.id);
        if (kept && r.is_answered())
            kept->reply(reply_for(r));
        return kept.has_value();
    }

    static bool accept_delayed(request& r)
    {
        if (r.fate != "delayed" || !r.held_reply)
            return false;
        r.reply_has_outcome = true;
        std::exchange(r.held_reply, {}).try_accept();
        return true;
    }

    bool is_skipped(request const& r) const
    {
        return r.flaw == "malformed" || (r.flaw == "expired" && skips_expired_);
    }

    std::string_view documented_outcome(request const& r) const
    {
        if (is_skipped(r))
            return r.flaw == "malformed" ? "rejected amqp:decode-error" : "released";
        if (r.flaw == "expires in its first try" && skips_expired_)
            return "released";
        if (r.action == "throws")
            return takes_function_ ? "rejected amqp:internal-error no tea"
                                   : "rejected amqp:not-allowed";
        if (r.action == "throws a number" || (r.has_reply() && r.fate == "too large"))
            return "rejected amqp:internal-error";
        if (r.action.starts_with("rejects"))
            return "rejected amqp:not-allowed";
        return r.action.starts_with("drops") || (r.has_reply() && r.fate == "ignored") ? "released"
                                                                                       : "accepted";
    }

    /// Only a backoff or the timeout of an ignored reply may delay an outcome.
    void finish_requests()
    {
        auto const is_open = [](request const& r) { return r.outcome.empty(); };
        auto const awaits_timer = [&](request const& r) {
            return is_open(r) && r.handled > 0
                   && (r.is_answered() ? r.has_reply() && r.fate == "ignored"
                                       : !takes_function_ && !r.action.starts_with("rejects"));
        };
        for (stopwatch const waiting; std::ranges::any_of(requests_, is_open);) {
            auto const may_wait = (reconnects() && !detached_.empty())
                                  || std::ranges::any_of(requests_, awaits_timer);
            auto const open_before = std::ranges::count_if(requests_, is_open);
            auto const handled_before = next_id_;
            sleep(!may_wait ? 0ms : reconnects() ? 200ms : 1s);
            come_to_rest();
            auto went_on = next_id_ != handled_before
                           || std::ranges::count_if(requests_, is_open) < open_before;
            for (auto r = requests_.rbegin(); r != requests_.rend(); ++r)
                went_on |= accept_delayed(*r) || answer_kept(*r);
            require(went_on || (may_wait && waiting.idle() < 100s),
                    "Each request gets its outcome without delay");
        }
        for (auto const& r : requests_) {
            require(r.outcome == documented_outcome(r), "A request has the documented outcome",
                    "request ", r.id, " is ", r.outcome, " instead of ", documented_outcome(r));
            require((r.handled == 0) == is_skipped(r),
                    "The handler gets every request that is not skipped", "request ", r.id);
        }
        require(std::cmp_equal(serving_.served(),
                               std::ranges::count_if(requests_, &request::is_answered))
                    && std::cmp_equal(serving_.undelivered(),
                                      std::ranges::count_if(requests_, &request::is_undelivered)),
                "The counters are exact", serving_.served(), " served, ", serving_.undelivered(),
                " undelivered");
    }

    void check_shared_link()
    {
        auto& first = add_request();
        auto& second = add_request();
        send(first);
        send(second);
        finish_requests();
        require(first.reply_links == second.reply_links,
                "After a lost link, replies share one again");
    }

    /// Of two prefetched requests, one outlives its TTL.
    void stall()
    {
        met("a request expires in the prefetch", skips_expired_);
        auto& slow = add_request();
        slow.blocks = true;
        if (!takes_function_ && chance(name_ + " fails slowly", 60)) {
            met("a request expires before its retry", skips_expired_);
            slow.action = "throws";
            slow.flaw = "expires in its first try";
            slow.sent.header.ttl = 100;
        }
        send(slow);
        for (auto const ttl : {100U, 60'000U}) {
            auto& r = add_request();
            r.sent.header.ttl = ttl;
            r.flaw = ttl == 100 ? "expired" : "long-lived";
            send(r);
        }
        come_to_rest();
        sleep(110ms);
        slow.blocks = false;
        eventually([&] { return !is_in_handler_; });  // It polls, which is not the client's delay.
        finish_requests();
    }

    void begin_end(std::string_view how, request& running)
    {
        note(name_, " ends by ", how);
        auto const done = [this](client::error_code code) { stop_result_ = code; };
        if (how == "stop")
            stopper_ = std::jthread{[this] { stop_result_ = code_of([&] { serving_.stop(); }); }};
        else if (how == "async_close")
            serving_.async_close(done);
        else if (how == "short stop")
            stopper_ =
                std::jthread{[this] { stop_result_ = code_of([&] { serving_.stop(5ms); }); }};
        else if (how == "session")
            session_.async_end(done);
        else if (how == "close")
            serving_.close();
        else if (how == "last handle")
            serving_ = {};
        else if (how == "handler")
            running.action = "replies and closes";
        else if (how == "request link")
            peer_.senders.back().close({.condition = condition::resource_deleted});
        else
            detach(peer_.receivers.size() - 1, "amqp:not-found");
        come_to_rest();
        is_ending_ = how != "handler" && how != "reply link";
    }

    /// The end meets a running handler, a reply without an outcome, and a prefetched request.
    void end(client::notifications<client::failure_ptr> const& ended)
    {
        auto const how =
            own_link_ && chance(name_ + " loses its reply link", 50)
                ? "reply link"
                : pick(name_ + " ends by", {"stop", "async_close", "session", "short stop", "close",
                                            "last handle", "handler", "request link"});
        auto const is_awaited = how == "stop" || how == "async_close" || how == "session";
        auto const is_graceful = !how.ends_with("link") && how != "short stop";
        met("its own reply link ends", how == "reply link");
        auto& running = add_request();
        running.blocks = true;
        running.fate = "delayed";
        if (!takes_function_ && is_graceful && how != "session"
            && chance(name_ + " keeps the last request", 50))
            running.action = "replies later";
        auto const throws = !takes_function_ && how != "handler" && how != "reply link"
                            && chance(name_ + " fails its last request", 25);
        met("a stop waits for a reply", is_awaited && !throws);
        met("a request fails during the end", throws);
        if (throws)
            running.action = "throws";
        send(running);
        auto& prefetched = add_request();
        send(prefetched);
        come_to_rest();
        begin_end(how, running);
        require(!ended.try_next() && (!serving_ || !serving_.ended().try_next()),
                "ended() waits for the last handler");
        require(how != "short stop" || stop_result_ == make_error_code(error::timed_out),
                "A stop ends at its timeout");
        running.blocks = false;
        eventually([&] { return !is_in_handler_; });
        come_to_rest();
        if (answer_kept(running))
            come_to_rest();
        require(!is_awaited || throws || !stop_result_,
                "A stop waits for the requests in progress");
        accept_delayed(running);
        come_to_rest();
        require(!is_awaited || stop_result_ == std::error_code{},
                "A stop completes when its requests are settled");
        require(eventually([&] { return peer_.senders.back().error() != nullptr; }, 200ms),
                "A responder's end detaches its request link");
        come_to_rest();
        auto const returns = [](request const& r) {
            return r.outcome == "released" || r.outcome == "unsettled";
        };
        require((is_graceful && !throws ? running.outcome == "accepted" : returns(running))
                    && returns(prefetched),
                "An end finishes the replies that it can, and returns the other requests");
        check_cause(how, ended);
    }

    void check_cause(std::string_view how, client::notifications<client::failure_ptr> const& ended)
    {
        auto const why = ended.try_next().value_or(nullptr);
        require(why && !ended.try_next() && ended.closed(), "ended() has one notification");
        require(how == "request link" ? why->error.condition == condition::resource_deleted
                : how == "reply link" ? why->error.condition == condition::not_found
                                      : why->code == error::closed_locally,
                "ended() has the real cause", why->text);
        require(!serving_ || (serving_.error() == why && serving_.ended().try_next() == why),
                "error() and a later ended() have the same cause");
    }

    request_peer& peer_;
    std::string name_;
    bool takes_function_;
    bool skips_expired_;
    unsigned prefetch_ = 0;
    client::session session_;
    client::sender own_link_;
    client::responder serving_;
    std::deque<request> requests_;
    std::set<std::size_t> detached_;
    std::set<std::size_t> starved_;
    unsigned ignored_ = 0;
    unsigned next_id_ = 0;
    bool is_in_handler_ = false;
    bool is_ending_ = false;
    std::optional<std::error_code> stop_result_;
    std::jthread stopper_;
};

TEST(FormsRequests, AResponderGivesEachRequestItsDocumentedOutcome)
{
    check_programs(100,
                   {{"a reply is repeated after another's detach", 3},
                    {"a reply queue is full", 25},
                    {"a request expires in the prefetch", 8},
                    {"a request expires before its retry", 2},
                    {"a request fails during the end", 5},
                    {"its own reply link ends", 8},
                    {"a stop waits for a reply", 25}},
                   [] {
                       request_peer peer{{}, reconnects()};
                       for (unsigned i = 0, count = number("responders", 1, 3); i < count; ++i)
                           life{peer, text("responder ", i)}.run();
                   });
}

}  // namespace
}  // namespace sluice::prop::forms::responder_outcomes
