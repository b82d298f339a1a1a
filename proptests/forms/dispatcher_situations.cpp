// The promises of guides/dispatcher.md that need a situation which random steps would hardly reach.
#include "forms/dispatcher_rig.hpp"
#include "forms/stepwise.hpp"

#include <gtest/gtest.h>

#include <thread>

namespace sluice::prop::forms::dispatchers::situations {
namespace {

struct scene {
    stepwise_world w{{.transactions_max = 1}};
    blocked_loop loop;
    client::container container{loop.container("worker")};
    client::connection connection = connect_worker(container, w, false);
    client::session session = connection.begin();
    dispatch::dispatcher_options options = drawn_dispatcher(chance("transacted", 50));

    void fill(std::string const& queue, unsigned count)
    {
        for (unsigned id = 0; id < count; ++id) w.put(queue, numbered(id));
    }
    void take(any_dispatcher& d, dispatch::consumer const& c, unsigned due) const
    {
        auto const id = id_of(c.receive(w.rest_time()).message());
        require(id == due, "A consumer continues with the next message", id, " instead of ", due);
        if (d.work)
            d.work->commit();
        else if (options.mode == dispatch::acknowledge::by_user)
            d->acknowledge();
    }
};

void move_a_consumer(scene& s)
{
    constexpr unsigned count = 6;
    s.fill("q", count);
    std::optional<any_dispatcher> d{std::in_place, s.session, s.options};
    auto const first = s.session.open_receiver("q", without_credit());
    first.add_credit(number("messages before the registration", 0, 3));
    s.w.rest();
    auto const c = (*d)->register_consumer(first, drawn_consumer("q"));
    for (unsigned id = 0; id < count; ++id) {
        (*d)->start();
        require_result(error::invalid_state, "A receiver has one consumer",
                       [&] { (*d)->register_consumer(c.receiver()); });
        require_result(error::invalid_state, "A consumer is registered once",
                       [&] { (*d)->register_consumer(c); });
        s.take(*d, c, id);
        auto const how =
            pick(text("move ", id), {"same receiver", "new receiver", "new dispatcher"});
        note(how);
        auto const next =
            how == "new receiver" ? s.session.open_receiver("q", without_credit()) : c.receiver();
        if (how == "new dispatcher")
            d.emplace(s.session, s.options);
        else
            (*d)->unregister_consumer(c);
        (*d)->register_consumer(c, next);
    }
    s.w.rest();
    require(s.w.broker().read("q")->length == 0, "Acknowledged messages leave their queue");
}

void browse(scene& s)
{
    s.fill("browsed", 8);
    dispatch::dispatcher d{s.session, {.mode = dispatch::acknowledge::by_user}};
    auto from = without_credit();
    from.source.distribution_mode = "copy";
    auto const c = d.register_consumer(s.session.open_receiver("browsed", from),
                                       {.prefetch = number("browser prefetch", 1, 5),
                                        .browser = true,
                                        .redeliver = dispatch::redelivery::by_peer});
    d.start();
    c.receive(1s);
    s.w.rest();
    auto const dropped = c.waiting();
    auto const released = s.w.broker().stats().released;
    d.recover();
    require(id_of(c.receive(1s).message()) == 1 + dropped,
            "A browser continues after the messages that a rollback has dropped");
    require(s.w.broker().stats().released == released && ids_in(s.w, "browsed").size() == 8,
            "A browser neither returns nor removes messages");
}

void dispatch_messages(scene& s)
{
    s.fill("foreign", 2);
    any_dispatcher d{s.session, s.options};
    auto const c =
        d->register_consumer(s.session.open_receiver("own", without_credit()), {.prefetch = 4});
    auto const other = s.session.open_receiver("foreign", without_credit());
    other.add_credit(2);
    d->start();
    d->dispatch(c, other.receive());
    require(c.credit() == 4, "dispatch() uses no credit");
    s.take(d, c, 0);
    d->dispatch(d->unregister_consumer(c), other.receive());
    s.w.rest();
    require(ids_in(s.w, "foreign") == std::vector{1U},
            "A message for an unregistered consumer is released");
}

void register_again_after_a_cut(scene& s)
{
    s.fill("resumed", 4);
    auto const on = s.container.connect(s.w.url(), drawn_connection("resuming", true));
    dispatch::dispatcher d{on.begin(), {.mode = dispatch::acknowledge::by_user}};
    auto const c = d.register_consumer(d.session().open_receiver("resumed", without_credit()),
                                       {.redeliver = dispatch::redelivery::local});
    d.start();
    for (int i = 0; i < 3; ++i) c.receive(1s);
    d.acknowledge();
    c.receive(1s);
    s.w.rest();
    s.w.cut();
    sleep(500ms);
    d.register_consumer(d.unregister_consumer(c));
    s.w.put("resumed", numbered(4));
    c.receive(1s);
    d.recover();
    require(id_of(c.receive(1s).message()) == 3,
            "A message from before a reconnect comes again first");
}

void work_during_a_late_rollback(scene& s)
{
    s.fill("late", 1);
    auto const on = s.container.connect(s.w.url(), drawn_connection("late", true)).begin();
    any_dispatcher d{on,
                     {.mode = chance("transacted", 50) ? dispatch::acknowledge::transacted
                                                       : dispatch::acknowledge::by_user,
                      .timeout = 200ms}};
    auto const c = d->register_consumer(on.open_receiver("late", without_credit()));
    d->start();
    c.receive(1s);
    s.w.stall(1s);
    require_result(error::timed_out, "A rollback ends at its deadline", [&] { d.roll_back(); });
    if (d.work)
        require_result(error::invalid_state,
                       "No send joins a transaction that is being rolled back",
                       [&] { d.work->posting(); });
    else
        d->acknowledge();
    require_result({}, "A rollback that has started finishes in the background",
                   [&] { c.receive(2s); });
}

void settle_a_kept_message(scene& s)
{
    s.fill("kept", 4);
    dispatch::dispatcher d{s.session, {.mode = dispatch::acknowledge::by_user}};
    auto const c = d.register_consumer(s.session.open_receiver("kept", without_credit()),
                                       {.redeliver = dispatch::redelivery::local});
    d.start();
    std::vector const seen{c.receive(1s), c.receive(1s), c.receive(1s)};
    d.recover();
    seen[0].accept();
    require(id_of(c.receive(1s).message()) == 1, "A settled message is not redelivered");
    d.close();
    s.w.rest();
    auto const left = s.w.broker().peek("kept").value();
    require(left.size() == 3 && left[1].header.delivery_count.value_or(0) == 0
                && left[2].header.delivery_count.value_or(0) == 0,
            "A close counts no delivery of a kept message");
}

void roll_back_a_backlog(scene& s)
{
    constexpr unsigned count = 150;
    for (unsigned id = 0; id < count; ++id) s.w.put("backlog", message{text(id)});
    any_dispatcher d{s.session,
                     {.mode = chance("transacted", 50) ? dispatch::acknowledge::transacted
                                                       : dispatch::acknowledge::by_user}};
    auto options = drawn_consumer("backlog");
    options.prefetch = 2 * count;
    auto const c =
        d->register_consumer(s.session.open_receiver("backlog", without_credit()), options);
    d->start();
    for (auto const taken : {number("messages before the rollback", 0, 2), count, 1U}) {
        for (unsigned id = 0; id < taken; ++id)
            require(c.receive(1s).message().body_text() == text(id),
                    "A message in flight does not overtake returned ones");
        d.roll_back();
    }
}

void wait_at_a_barrier(scene& s)
{
    auto const count = number("messages before the barrier", 1, 4);
    unsigned seen = 0;
    s.fill("slow", count);
    any_dispatcher d{s.session, s.options};
    d->register_consumer(s.session.open_receiver("slow", without_credit()), {},
                         [&](client::delivery const&) {
                             sleep(50ms);
                             s.fill("slow", 1);
                             ++seen;
                         });
    s.w.rest();
    d->start();
    d->barrier();
    require(seen == count, "A barrier waits for exactly the messages that were there", seen);
}

void refuse_the_next_transaction(scene& s)
{
    s.fill("undeclared", 1);
    dispatch::transacted_session work{s.session, s.options};
    auto const c =
        work.incoming().register_consumer(s.session.open_receiver("undeclared", without_credit()));
    work.incoming().start();
    work.transaction().rollback();
    auto const other = s.session.begin_transaction();
    require(!!code_of([&] { work.rollback(); }), "A rollback reports a refused declare");
    sleep(pick("refused for", {100ms, 1'500ms}));
    require(!c.receive_now() && code_of([&] { work.posting(); }),
            "Without a transaction, nothing is delivered or posted");
    other.rollback();
    require_result({}, "A refused declare is repeated every second", [&] { c.receive(1'400ms); });
    work.commit();
}

client::delivery foreign_message(scene& s)
{
    s.fill("by hand", 1);
    auto const from = s.session.open_receiver("by hand", without_credit());
    from.add_credit(1);
    return from.receive();
}

void wake_a_listener(scene& s)
{
    s.fill("early", 1);
    auto const early = s.session.open_receiver("early", without_credit());
    early.add_credit(1);
    auto const by_hand = foreign_message(s);
    unsigned seen = 0;
    dispatch::dispatcher d{s.session};
    d.start();
    s.w.rest();
    stopwatch const call;
    d.recover();
    require(call.idle() <= s.w.rest_time(), "A request with nothing to wait for ends at once");
    s.w.rest();
    auto const c = d.register_consumer(early, {}, [&](client::delivery const&) { ++seen; });
    s.w.rest();
    require(seen == 1, "A message from before the registration is delivered at once");
    d.dispatch(c, by_hand);
    s.w.rest();
    require(seen == 2, "A message that is dispatched by hand is delivered at once");
}

void receive_during_a_rollback(scene& s)
{
    s.fill("again", 1);
    dispatch::dispatcher d{s.session, {.mode = dispatch::acknowledge::by_user}};
    auto const c = d.register_consumer(s.session.open_receiver("again", without_credit()),
                                       {.redeliver = dispatch::redelivery::local});
    d.start();
    c.receive(1s);
    std::optional<std::error_code> result;
    std::jthread const caller{[&] { result = code_of([&] { c.receive(2s); }); }};
    s.w.rest();
    d.recover();
    s.w.rest();
    require(result == std::error_code{}, "A waiting receive gets a kept message at once");
}

void roll_back_behind_a_close(scene& s)
{
    auto const on = s.container.connect(s.w.url(), drawn_connection("closing", true)).begin();
    dispatch::dispatcher d{on};
    d.register_consumer(on.open_receiver("closing", without_credit()));
    d.start();
    s.w.rest();
    s.w.cut(1s);
    s.w.rest();
    std::jthread const closer{[&] { code_of([&] { d.close(); }); }};
    s.w.rest();
    stopwatch const call;
    require_result(error::closed_locally, "A close ends a rollback's wait for the reconnect",
                   [&] { d.recover(); });
    require(call.idle() <= s.w.rest_time(), "A close ends a rollback's wait at once");
}

void wake_a_receive(scene& s, std::string const& cause)
{
    note("a receive waits for: ", cause);
    any_dispatcher d{s.session, s.options};
    auto const c = d->register_consumer(s.session.open_receiver(cause, without_credit()));
    d->start(cause == "start");
    s.fill(cause, cause == "start" ? 1 : 0);
    if (chance(cause + " beside a listener", 50) && cause != "close") {
        s.fill("busy", 1);
        d->register_consumer(s.session.open_receiver("busy", without_credit()), {},
                             [](client::delivery const&) { sleep(400ms); });
    }
    std::optional<std::error_code> result;
    std::jthread const caller{[&] { result = code_of([&] { c.receive(); }); }};
    s.w.rest();
    require(!result, "A receive waits for a message and for start()");
    std::error_code due;
    if (cause == "message") {
        s.fill(cause, 1);
    } else if (cause == "dispatch") {
        d->dispatch(c, foreign_message(s));
    } else if (cause == "start") {
        d->start();
    } else if (cause == "unregister") {
        s.w.stall(2 * s.w.rest_time());  // The end of the drain would wake it too.
        if (chance("all are unregistered", 50))
            d->clear_consumers();
        else
            d->unregister_consumer(c);
        due = error::invalid_state;
    } else if (cause == "close") {
        d->close();
        due = error::closed_locally;
    } else if (cause == "detach") {
        s.w.broker().remove(cause);
        due = error::link_detached_by_peer;
    } else {
        s.w.cut();
        due = error::connection_lost;
    }
    s.w.rest();
    require(result == due, "A waiting receive ends at once, with the reason",
            result ? text(*result) : "it waits");
}

TEST(FormsDispatcher, ConsumersMoveBrowseAndWake)
{
    check_programs(16, {}, [] {
        scene s;
        move_a_consumer(s);
        browse(s);
        dispatch_messages(s);
        wait_at_a_barrier(s);
        settle_a_kept_message(s);
        roll_back_a_backlog(s);
        refuse_the_next_transaction(s);
        wake_a_listener(s);
        receive_during_a_rollback(s);
        for (auto const* cause :
             {"message", "dispatch", "start", "unregister", "close", "detach", "cut"})
            wake_a_receive(s, cause);
        register_again_after_a_cut(s);
        work_during_a_late_rollback(s);
        roll_back_behind_a_close(s);
    });
}

}  // namespace
}  // namespace sluice::prop::forms::dispatchers::situations
