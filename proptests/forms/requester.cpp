// A requester whose server withholds credit, refuses requests, and replies late, twice or with
// other ids. The program comes to rest after each step, so the manual fixes every result and
// counter.
#include "forms/request_peer.hpp"

#include <sluice/client/requester.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <gtest/gtest.h>

#include <set>
#include <thread>

namespace sluice::prop::forms::requester_steps {
namespace {

constexpr milliseconds session_timeout = 25s;

struct request {
    std::string name;
    value message_id;  ///< this and the next: as they are on the wire, once known
    value correlation_id;
    bool has_generated_id = false;
    milliseconds timeout{};
    stopwatch age;
    client::requester_counters before;

    bool awaits_credit = false;
    client::delivery at_server;
    bool is_accepted = false;

    std::string expected;  ///< the reply's text or the error; empty while it has to wait
    std::string result;
    std::string what;  ///< of a blocking call's exception
    boost::asio::cancellation_signal signal;
    std::jthread caller;

    void complete(std::error_code code, message const& reply)
    {
        require(result.empty(), "A request completes once", name);
        result = code ? text(code) : reply.body_text().value_or("no text");
        note(name, " ends: ", result, " ", what);
        if (code == error::timed_out)
            require(age.elapsed() + 1ms >= timeout && age.idle() - slack <= timeout,
                    "A request times out at its deadline", name, " after ", age.elapsed());
    }
    void expect(std::error_code code)
    {
        expected = text(code);
        awaits_credit = false;
    }
};

/// One requester, from its open to its end.
class life {
public:
    life(request_peer& peer, std::string name, std::set<std::string>& generated_ids)
        : peer_{peer}, name_{std::move(name)}, generated_ids_{generated_ids}
    {
        options_.reply_to = pick(name_ + " reply_to", {"", "replies"});
        options_.receiver.name = pick("link name", {"", "fixed"});
        options_.receiver.credit_window = pick(name_ + " prefetch", {100U, 1U, 2U});
        options_.timeout = pick(name_ + " timeout", {0s, 20s});
        options_.waiting_max = pick(name_ + " waiting_max", {10'000U, 10'000U, 4U, 2U});
        options_.match_uncorrelated = chance(name_ + " match_uncorrelated", 50);
        client::session_options timed;
        timed.timeout = session_timeout;
        session_ = peer.connection().begin(timed);
        service_ = client::requester::open(session_, "service", options_);
        come_to_rest();
        grant(pick(name_ + " credit", {100U, 100U, 2U, 0U}));
    }

    void run()
    {
        // Later steps make requests fail, after which no reply without an id may match.
        if (chance(name_ + " begins without ids", options_.match_uncorrelated ? 80 : 30)) {
            for (auto i = number(name_ + " first requests", 1, 2); i > 0; --i)
                ask(text(name_, " first ", i));
            check();
            if (chance(name_ + " cancels one of them", 40))
                cancel(requests_.front());
            check();
            reply(name_ + " first reply", {});
            check();
        }
        for (unsigned i = 0, steps = number(name_ + " steps", 0, 20); i < steps; ++i) {
            step(text(name_, " step ", i));
            check();
        }
        end();
    }

private:
    template <class Predicate>
    std::vector<request*> all(Predicate fits)
    {
        std::vector<request*> found;
        for (auto& r : requests_)
            if (fits(r))
                found.push_back(&r);
        return found;
    }
    std::vector<request*> pending()
    {
        return all([](request const& r) { return r.expected.empty(); });
    }
    static request* recent(std::string const& name, std::vector<request*> const& among)
    {
        return among.empty()
                   ? nullptr
                   : among[among.size() - 1 - number(name + " goes back", 0, 3) % among.size()];
    }

    void step(std::string const& name)
    {
        auto const kind = pending().empty()
                              ? "ask"
                              : pick(name, {"ask", "ask", "reply", "reply", "reply", "settle",
                                            "settle", "cancel", "retry", "grant", "wait"});
        note(name, ": ", kind);
        if (kind == "ask" || kind == "reply") {
            for (auto i = number(name + " count", 1, 3); i > 0; --i)
                kind == "ask" ? ask(text(name, ".", i)) : draw_reply(text(name, ".", i));
        } else if (kind == "settle") {
            settle(name);
        } else if (kind == "cancel") {
            cancel(*recent(name, pending()));
        } else if (kind == "retry") {
            retry(name);
        } else if (kind == "wait" && ++waits_ <= 2) {
            pass_deadlines();
        } else {
            grant(2);
        }
    }

    /// The server refuses a request that has ended, when another has its id.
    void retry(std::string const& name)
    {
        ask(name + " first try", name);
        auto& first = requests_.back();
        check();
        if (first.at_server && chance(name + " replies before the outcome", 60))
            reply(name + " early reply", name);
        else
            cancel(first);
        check();
        ask(name + " second try", name);
        check();
        met("an outcome comes after its id was used again", first.at_server.valid());
        if (first.at_server)
            first.at_server.reject();
    }

    void grant(unsigned credit)
    {
        credit_ += credit;
        peer_.receivers.back().add_credit(credit);
    }

    message draw_message(request& r, value const& given_id)
    {
        message m{r.name};
        m.properties.reply_to = "overwritten";
        auto const own = number(r.name + " own id", 1, 2);
        auto const kind =
            given_id.is_null()
                    && chance(r.name + " has an own id", pick(name_ + " own ids, %", {20U, 80U}))
                ? pick(r.name + " id", {"text", "text", "text", "unsigned", "signed", "prefixed"})
                : "";
        r.message_id = given_id;
        r.has_generated_id = kind.empty() && given_id.is_null();
        if (kind == "unsigned" || kind == "signed")
            r.message_id = std::uint64_t{own};
        else if (!kind.empty())
            r.message_id = text(kind == "prefixed" ? "ID:" : "", own);
        m.properties.message_id = kind == "signed" ? value{static_cast<int>(own)} : r.message_id;
        if (chance(r.name + " has a correlation id",
                   pick(name_ + " correlation ids, %", {10U, 80U})))
            r.correlation_id = m.properties.correlation_id =
                text(pick(r.name + " correlation id", {"a", "a", "a", "b", "b", "ID:a"}));
        used_prefix_ |= kind == "prefixed" || r.correlation_id == value{"ID:a"};
        return m;
    }

    void ask(std::string const& name, value const& given_id = {})
    {
        auto const others = pending();
        auto& r = requests_.emplace_back();
        r.name = name;
        r.before = counted_;
        auto m = draw_message(r, given_id);
        auto const repeats_id =
            !r.has_generated_id && std::ranges::any_of(others, [&](auto* other) {
                return other->message_id == r.message_id;
            });
        if (r.has_generated_id && chance(name + " is forbidden", 3)) {
            m.properties.message_id = 1.5;
            r.expect(error::invalid_argument);
        } else if (ended_) {
            r.expect(ended_);
        } else if (repeats_id) {
            met("an id is in use");
            r.expect(error::invalid_argument);
        } else if (others.size() >= options_.waiting_max) {
            met("waiting_max is reached");
            r.expect(error::queue_full);
        } else {
            ++counted_.requests;
            r.awaits_credit = true;
        }
        auto const is_too_large = r.awaits_credit && chance(name + " is too large", 3);
        if (is_too_large) {
            m.properties.subject = std::string(request_peer::message_size_max, 'x');
            r.expect(error::message_size_exceeded);
        }
        start(r, m);
        if (is_too_large || r.caller.joinable())
            come_to_rest();
    }

    void start(request& r, message const& m)
    {
        auto const given =
            pick<milliseconds>(r.name + " timeout", {0s, 15s, 45s, client::no_timeout});
        r.timeout = given != 0s              ? given
                    : options_.timeout != 0s ? options_.timeout
                                             : session_timeout;
        note(r.name, " starts with the ids ", to_string(r.message_id), " and ",
             to_string(r.correlation_id));
        if (ending() == "last handle" || !chance(r.name + " blocks", 40)) {
            service_.async_request(
                m, given,
                boost::asio::bind_cancellation_slot(
                    r.signal.slot(), [&r](client::error_code code, message const& answer) {
                        r.complete(code, answer);
                    }));
            return;
        }
        r.caller = std::jthread{[this, &r, m, given](std::stop_token const& stop) {
            try {
                r.complete({}, given == 0s ? service_.request(m, stop)
                                           : service_.request(m, given, stop));
            } catch (boost::system::system_error const& e) {
                r.what = e.what();
                r.complete(e.code(), {});
            }
        }};
    }

    static void cancel(request& r)
    {
        met("a request is given up without credit", r.awaits_credit);
        if (r.expected.empty())
            r.expect(error::operation_aborted);
        r.caller.request_stop();
        r.signal.emit(boost::asio::cancellation_type::terminal);
    }

    void settle(std::string const& name)
    {
        auto* const r = recent(name, all([](request const& one) {
                                   return one.at_server && !one.at_server.answered();
                               }));
        if (!r)
            return;
        auto const how =
            pick(name + " outcome", {"accept", "accept", "reject", "release", "modify"});
        auto const& d = r->at_server;
        note("the server will ", how, " ", r->name);
        r->is_accepted = how == "accept";
        std::ignore = r->is_accepted     ? d.try_accept()
                      : how == "reject"  ? d.try_reject()
                      : how == "release" ? d.try_release()
                                         : d.try_modify();
        if (!r->is_accepted && r->expected.empty())
            r->expect(how == "reject"    ? error::rejected
                      : how == "release" ? error::released
                                         : error::modified);
    }

    void draw_reply(std::string const& name)
    {
        auto const* const r =
            recent(name, all([](request const& one) { return one.at_server.valid(); }));
        auto const kind =
            pick(name + " carries",
                 {"correlation id", "correlation id", "correlation id", "message id", "message id",
                  "prefix", "prefix", "no id", "another id", "garbage"});
        if (kind == "garbage") {
            ++counted_.unrelated;
            ++malformed_;
            peer_.senders.back().async_send(malformed_message(),
                                            [](client::error_code, client::outcome const&) {});
        } else if (kind == "no id") {
            reply(name, {});
        } else if (!r || kind == "another id") {
            reply(name, "another");
        } else if (kind == "prefix") {
            reply(name, text("ID:", r->correlation_id.text().value_or("1")));
        } else {
            reply(name, kind == "message id" ? r->message_id : r->correlation_id);
        }
    }

    void reply(std::string const& name, value id)
    {
        note(name, " replies with the id ", to_string(id));
        message m{name};
        m.properties.correlation_id = id;
        peer_.senders.back().async_send(m, [](client::error_code, client::outcome const&) {});

        if (!used_prefix_ && id.text().value_or("").starts_with("ID:"))
            id = text(id.text()->substr(3));
        auto const takes_any =
            options_.match_uncorrelated && counted_.requests == counted_.replies + 1;
        auto const owners = all([&](request const& r) {
            return r.expected.empty()
                   && (id.is_null() ? takes_any : r.message_id == id || r.correlation_id == id);
        });
        if (owners.size() == 1) {
            met("a reply without an id matches", id.is_null());
            ++counted_.replies;
            owners[0]->expected = name;
            return;
        }
        met("a reply is ambiguous", !owners.empty());
        for (auto* const r : owners) r->expect(error::invalid_argument);
        auto const is_late = !id.is_null() && !all([&](request const& r) {
                                                   return r.has_generated_id && r.message_id == id;
                                               }).empty();
        met("a reply is late", is_late);
        ++(is_late ? counted_.late : counted_.unrelated);
    }

    void pass_deadlines()
    {
        sleep(46s);
        for (auto* const r : pending()) {
            if (r->timeout == client::no_timeout)
                continue;
            met("a request times out");
            r->expect(error::timed_out);
            auto const says = [&](char const* part) {
                return r->what.find(part) != std::string::npos;
            };
            auto const* const cause = counted_.unrelated > r->before.unrelated
                                          ? "matched no request"
                                      : counted_.late > r->before.late ? "too late"
                                                                       : "responder is running";
            require(!r->caller.joinable()
                        || (says(cause) && says("not accepted") != r->is_accepted),
                    "A timeout says what the requester saw", r->name, ": ", r->what);
        }
    }

    void check_arrival(request& r)
    {
        r.at_server = peer_.receivers.back().try_receive();
        require(r.at_server.valid(), "A request is sent when there is credit", r.name);
        auto const m = r.at_server.message();
        require(m.body_text() == r.name, "Requests are sent in order, unless given up", r.name);
        if (r.has_generated_id) {
            r.message_id = m.properties.message_id;
            require(generated_ids_.insert(to_string(r.message_id)).second,
                    "A generated id is unique", r.name);
        }
        if (r.correlation_id.is_null())
            r.correlation_id = r.message_id;
        require(m.properties.message_id == r.message_id
                    && m.properties.correlation_id == r.correlation_id,
                "A request keeps its ids, and its correlation id defaults to its message id",
                r.name);
        auto const is_temporary = options_.reply_to.empty();
        auto const* const type = m.message_annotations.find("x-opt-jms-reply-to");
        require(m.properties.reply_to == (is_temporary ? "temporary" : options_.reply_to)
                    && (is_temporary ? type && type->integer() == 2 : !type),
                "A request names its reply address, and whether that is temporary", r.name);
        require(!m.header.ttl, "A requester sets no TTL");
    }

    void check_results()
    {
        come_to_rest();
        for (auto const& r : requests_)
            require(r.result == r.expected,
                    "A request ends with its own reply or the documented error", r.name, " has '",
                    r.result, "' instead of '", r.expected, "'");
        if (!service_)
            return;
        counted_.waiting = pending().size();
        auto const listed = [](client::requester_counters const& c) {
            return text(c.requests, " ", c.replies, " ", c.late, " ", c.unrelated, " ", c.waiting);
        };
        require(listed(service_.counters()) == listed(counted_), "The counters are exact",
                listed(service_.counters()), " instead of ", listed(counted_));
    }

    void check()
    {
        check_results();
        for (auto& r : requests_) {
            if (credit_ > 0 && std::exchange(r.awaits_credit, false)) {
                --credit_;
                check_arrival(r);
            }
        }
        require(!peer_.receivers.back().try_receive(),
                "A request that was refused or given up is never sent");
        auto const sent = peer_.senders.back().counters();
        require(sent.rejected == malformed_
                    && sent.accepted + malformed_
                           == counted_.replies + counted_.late + counted_.unrelated,
                "Every reply is accepted, unless it is malformed");
    }

    std::string_view ending() const
    {
        return pick(name_ + " ends by",
                    {"close", "async_close", "last handle", "session", "reply link"});
    }

    /// A request that the server has accepted can still get its reply.
    void lose_request_link()
    {
        for (auto* const r : pending())
            if (!r->is_accepted)
                r->expect(r->at_server ? error::outcome_unknown : error::link_detached_by_peer);
        peer_.receivers.back().close({.condition = condition::resource_deleted});
        check_results();
        draw_reply(name_ + " last reply");
        check_results();
    }

    void end()
    {
        if (chance(name_ + " loses its request link", 15))
            lose_request_link();
        auto const how = ending();
        note(name_, " ends by ", how);
        // The link for requests would report that their outcome is unknown.
        for (auto* const r : pending())
            if (how == "session" && !r->is_accepted)
                r->at_server ? r->at_server.accept() : cancel(*r);
        come_to_rest();
        ended_ = how == "last handle"  ? error::operation_aborted
                 : how == "reply link" ? error::link_detached_by_peer
                                       : error::closed_locally;
        met("requests are pending at the end", !pending().empty());
        for (auto* const r : pending()) r->expect(ended_);
        auto is_closed = false;
        if (how == "close")
            service_.close();
        else if (how == "async_close")
            service_.async_close([&](client::error_code code) { is_closed = !code; });
        else if (how == "last handle")
            service_ = {};
        else if (how == "session")
            session_.end();
        else
            peer_.senders.back().close({.condition = condition::resource_deleted});
        check_results();
        if (how == "reply link")
            service_.close();  // The first cause stays.
        if (service_)
            ask(name_ + " after its end");
        check_results();
        // A link's graceful end waits for the outcomes of requests that have had their reply.
        grant(100);
        peer_.receivers.back().on_message([](client::delivery const& d) { d.try_accept(); });
        for (auto& r : requests_) r.at_server = {};
        require(eventually([&] {
                    return peer_.all_links_have_ended() && is_closed == (how == "async_close");
                }),
                "A requester's end detaches both links");
    }

    request_peer& peer_;
    std::string name_;
    std::set<std::string>& generated_ids_;
    client::requester_options options_;
    client::session session_;
    client::requester service_;
    std::deque<request> requests_;
    client::requester_counters counted_;
    std::error_code ended_;
    unsigned credit_ = 0;
    unsigned malformed_ = 0;
    unsigned waits_ = 0;
    bool used_prefix_ = false;
};

TEST(FormsRequests, ARequesterGivesEachCallItsDocumentedResult)
{
    check_programs(100,
                   {{"an id is in use", 10},
                    {"waiting_max is reached", 20},
                    {"a request is given up without credit", 10},
                    {"an outcome comes after its id was used again", 15},
                    {"a reply without an id matches", 10},
                    {"a reply is ambiguous", 5},
                    {"a reply is late", 25},
                    {"a request times out", 25},
                    {"requests are pending at the end", 40}},
                   [] {
                       request_peer peer;
                       std::set<std::string> generated_ids;
                       for (unsigned i = 0, count = number("requesters", 1, 4); i < count; ++i)
                           life{peer, text("requester ", i), generated_ids}.run();
                   });
}

}  // namespace
}  // namespace sluice::prop::forms::requester_steps
