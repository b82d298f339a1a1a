#include "compat/wire/programs.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <chrono>
#include <memory>
#include <stdexcept>
#include <thread>
#include <tuple>

namespace sluice::test::wire {
namespace {

/// The job on m2 outlasts the start of the ending.
void work_on(message const& m, transcript& record)
{
    if (m.body_text() != "m2")
        return;
    std::this_thread::sleep_for(std::chrono::milliseconds{1'250});
    record.add_event("[job ends]");
}

client::receiver open_source(program_context const& c)
{
    return c.session.open_receiver(c.options.source.address, c.options);
}

running_program owning(client::receiver const& from, std::function<void()> last_step = {})
{
    return {[from] { from.stop(); }, [from] { from.close(); }, std::move(last_step)};
}

running_program start_receive(program_context const& c)
{
    auto const from = open_source(c);
    return owning(from, [first = from.receive()] { std::ignore = first.try_accept(); });
}

running_program start_long_job(program_context const& c)
{
    auto const from = open_source(c);
    from.receive().accept();
    std::thread{[held = from.receive(), &record = c.record] {
        work_on(held.message(), record);
        std::ignore = held.try_accept();
    }}.detach();
    return owning(from);
}

running_program start_handler(program_context const& c)
{
    auto const from = open_source(c);
    from.on_message([&record = c.record](client::delivery const& d) {
        work_on(d.message(), record);
        std::ignore = d.try_accept();
    });
    return owning(from);
}

running_program consume_with(program_context const& c, client::consumer_options options,
                             std::string const& failing)
{
    options.receiver = c.options;
    auto const handler = [failing, &record = c.record](client::delivery const& d) {
        if (d.message().body_text() == failing)
            throw std::runtime_error{"the backend is down"};
        work_on(d.message(), record);
    };
    auto const service = c.connection.consume(c.options.source.address, handler, options);
    return {.stop = [service] { service.stop(); }};
}

running_program start_transaction(program_context const& c)
{
    auto const from = open_source(c);
    auto const first = c.session.begin_transaction();
    first.accept(from.receive());
    first.commit();
    auto const second = c.session.begin_transaction();
    second.accept(from.receive());
    return {[from, second] { from.stop(); }, [from] { from.close(); }};
}

client::receiver open_without_credit(program_context c)
{
    c.options.credit_window = 0;
    return open_source(c);
}

running_program start_dispatcher(program_context const& c)
{
    auto const incoming = std::make_shared<dispatch::dispatcher>(c.session);
    incoming->register_consumer(
        open_without_credit(c), {},
        [&record = c.record](client::delivery const& d) { work_on(d.message(), record); });
    incoming->start();
    return {[incoming] { incoming->stop(); }, [incoming] { incoming->close(); }};
}

running_program transact(program_context const& c, bool rolls_back)
{
    auto const to = c.session.open_sender("out");
    auto const work = std::make_shared<dispatch::transacted_session>(c.session);
    auto const from = work->incoming().register_consumer(open_without_credit(c));
    work->incoming().start();
    from.receive();
    to.send("result", work->posting()).or_throw();
    work->commit();
    from.receive();
    if (rolls_back)
        work->rollback();
    return {.close = [work, to] { work->incoming().close(); }};
}

running_program start_sender(program_context const& c)
{
    auto const to = c.session.open_sender("out");
    to.send("text").or_throw();
    return {.close = [to] { to.close(); },
            .last_step = [to] { to.async_send("text", [](auto const&...) {}); }};
}

running_program request_with(program_context const& c, client::requester_options const& options)
{
    auto const service = client::requester::open(c.session, "out", options);
    service.request(message{"request"});
    return {.close = [service] { service.close(); }};
}

running_program start_responder(program_context const& c)
{
    client::responder::function const serve = [&record = c.record](message const& request) {
        work_on(request, record);
        return message{"reply"};
    };
    auto const service = client::responder::open(c.session, c.options.source.address, serve);
    return {.stop = [service] { service.stop(); }};
}

}  // namespace

std::vector<program> all_programs()
{
    using context = program_context const&;
    constexpr auto queue = source_range::queue;
    return {
        {"receive", "It takes m1, and accepts it immediately before the ending.", source_range::all,
         start_receive},
        {"long-job", "It accepts m1 and gives m2 to another thread, which accepts it after a job.",
         source_range::main, start_long_job},
        {"on_message", "Its handler accepts each message, and m2 after a job.", queue,
         start_handler},
        {"consume", "Its handler returns at once, and for m2 after a job.", source_range::main,
         [](context c) { return consume_with(c, {}, ""); }},
        {"consume-failing", "Its handler always throws for m2.", queue,
         [](context c) { return consume_with(c, {}, "m2"); }},
        {"keep_failed", "It consumes with keep_failed, and its handler always throws for m2.",
         queue, [](context c) { return consume_with(c, {.keep_failed = true}, "m2"); }},
        {"transaction", "It commits the accept of m1, and accepts m2 in a second transaction.",
         queue, start_transaction},
        {"dispatcher", "Its listener returns at once, and for m2 after a job.", source_range::main,
         start_dispatcher},
        {"transacted", "A transacted_session takes m1, sends, commits and takes m2.", queue,
         [](context c) { return transact(c, false); }},
        {"rollback", "A transacted_session takes m1, sends, commits, takes m2 and rolls back.",
         queue, [](context c) { return transact(c, true); }},
        {"sender", "It sends one message, and starts another immediately before the ending.", queue,
         start_sender},
        {"requester", "It makes one request with a dynamic reply queue.", queue,
         [](context c) { return request_with(c, {}); }},
        {"reply_to", "It makes one request with a named reply queue.", queue,
         [](context c) { return request_with(c, {.reply_to = "replies"}); }},
        {"responder", "It replies at once, and to m2 after a job.", queue, start_responder},
    };
}

}  // namespace sluice::test::wire
