// Dispatchers forward a queue while another thread stops them, rolls back and cuts the line. With
// transactions, each message is forwarded exactly once; without them, at least once.
#include "forms/dispatcher_rig.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <thread>

namespace sluice::prop::forms::dispatchers::races {
namespace {

/// What all instances share.
struct job {
    world w;
    bool const transacted = !chance("no transactions", 30);
    bool const reconnects = chance("reconnect", 75);
    dispatch::dispatcher_options const options = drawn_dispatcher(transacted);
    std::map<unsigned, unsigned> tries;
    std::set<unsigned> committed;
    std::set<unsigned> maybe_committed;
    bool keeps_order = true;
};

class forwarder {
public:
    forwarder(job& of, std::string const& name)
        : job_{of}, name_{name}, container_{loop_.container(name)}
    {
        consumer_ = dispatcher_->register_consumer(
            session_.open_receiver("in", without_credit()), drawn_consumer(name),
            [this](client::delivery const& d) { on_message(d); });
        dispatcher_->start();
    }

    void interfere(std::string_view how)
    {
        note(name_, ": ", how);
        met("a call meets a running listener", in_listener_);
        stopwatch const took;
        auto const result = code_of([&] {
            if (how == "stop") {
                dispatcher_->stop(30s);
                require(!in_listener_, "A stop waits for the running listener");
                is_stopped_ = true;
                sleep(20ms);
                is_stopped_ = false;
                dispatcher_->start();
            } else if (how == "register again") {
                dispatcher_->register_consumer(dispatcher_->clear_consumers().at(0));
            } else if (how == "commit" && job_.transacted) {
                dispatcher_.work->commit();
            } else if (how == "roll back") {
                dispatcher_.roll_back();
            }
        });
        note(name_, ": ", result);
        check_result(result);
        require(took.idle() <= job_.options.timeout + slack, "A request ends by its deadline");
    }

private:
    void check_result(std::error_code result) const
    {
        require(!result || job_.w.cuts() > 0, "Calls succeed while the connection holds", result);
        require(!result || !job_.reconnects || result == error::transaction_rolled_back
                    || result == error::transaction_in_doubt,
                "With reconnect, a cut fails only the transaction", result);
    }

    void on_message(client::delivery const& d)
    {
        require(!is_stopped_, "A stopped dispatcher delivers nothing");
        in_listener_ = true;
        try {
            forward(id_of(d.message()));
        } catch (...) {
            job_.keeps_order &= job_.options.rollback_on_exception;
            in_listener_ = false;
            throw;
        }
        in_listener_ = false;
    }

    void forward(unsigned id)
    {
        auto const attempt = text("message ", id, " try ", ++job_.tries[id]);
        auto const does = [&](char const* what, unsigned percent) {
            return job_.tries[id] <= 2 && chance(attempt + what, percent);
        };
        note(name_, ": ", attempt);
        require(!job_.committed.contains(id), "A committed message does not come again");
        if (job_.transacted)
            out_.send(numbered(id), dispatcher_.work->posting()).or_throw();
        if (does(" blocks", 20))
            sleep(15ms);
        if (does(" throws", 10))
            throw std::runtime_error{"the listener has failed"};
        if (does(" rolls back", 6))
            return dispatcher_.roll_back();
        if (!job_.transacted)
            out_.send(numbered(id)).or_throw();
        if (job_.options.mode == dispatch::acknowledge::by_user)
            dispatcher_->acknowledge();
        if (!job_.transacted
            || (job_.options.rollback_on_exception && does(" joins a batch", 50))) {
            job_.maybe_committed.insert(id);
            return;
        }
        std::jthread cutter;
        if (job_.reconnects && does(" is cut in its commit", 5))
            cutter = std::jthread{[&] {
                sleep(job_.w.round_trip() * number(attempt + " quarter trips", 0, 4) / 4);
                job_.w.cut();
            }};
        commit(id);
    }

    void commit(unsigned id)
    {
        auto const result = code_of([&] { dispatcher_.work->commit(); });
        note(name_, " commits: ", result);
        check_result(result);
        met("a commit is in doubt", result == error::transaction_in_doubt);
        if (result != error::transaction_rolled_back)
            job_.maybe_committed.insert(id);
        if (result)
            throw std::system_error{result};
        job_.committed.insert(id);
    }

    job& job_;
    std::string name_;
    bool in_listener_ = false;
    bool is_stopped_ = false;
    blocked_loop loop_;
    client::container container_;
    client::connection connection_ = connect_worker(container_, job_.w, job_.reconnects);
    client::session session_ = connection_.begin();
    client::sender out_ = session_.open_sender("out");
    dispatch::consumer consumer_;
    any_dispatcher dispatcher_{session_, job_.options};
};

void check_output(job& j, unsigned count)
{
    auto const ids = ids_in(j.w, "out");
    std::string all;
    for (auto const id : ids) all += text(id, " ");
    require(std::set<unsigned>(ids.begin(), ids.end()).size() == count, "No message is lost", all);
    require(j.maybe_committed.size() == count, "A commit that is rolled back has no effect");
    if (!j.transacted && j.w.cuts() > 0)
        return;
    require(ids.size() == count, "No message is forwarded twice", all);
    require(!j.keeps_order || std::ranges::is_sorted(ids), "Messages are forwarded in order", all);
    met("order is required after a cut", j.keeps_order && j.w.cuts() > 0);
}

void forward_queue()
{
    job j;
    auto const count = number("messages", 4, 16);
    std::deque<forwarder> workers;
    workers.emplace_back(j, "first");
    if (chance("a second instance", 25)) {
        workers.emplace_back(j, "second");
        j.keeps_order = false;
    }
    std::jthread producer{[&] {
        for (unsigned id = 0; id < count; ++id) {
            sleep(pick(text("pause before message ", id), {0ms, 0ms, 0ms, 20ms}));
            j.w.put("in", numbered(id));
        }
    }};
    for (unsigned i = 0; i < number("events", 0, 8); ++i) {
        auto const name = text("event ", i);
        sleep(pick(name + " after", {0ms, 1ms, 5ms, 15ms, 40ms}));
        auto const what = pick(name, {"commit", "roll back", "stop", "register again", "cut"});
        if (what != "cut") {
            workers[i % workers.size()].interfere(what);
        } else if (j.reconnects) {
            j.w.cut(pick(name + " outage", {0ms, 100ms}));
        } else {
            j.w.cut();
            sleep(100ms);
            workers.clear();
            workers.emplace_back(j, text("successor ", i));
        }
    }
    producer.join();
    auto const has_input = [&] {  // The broker deletes an empty queue when a cut ends its links.
        auto const input = j.w.broker().read("in");
        return input && input->length > 0;
    };
    for (stopwatch const waited; has_input();) {
        require(waited.idle() < 30s, "Delivery resumes until the queue is empty");
        sleep(300ms);
        if (j.options.rollback_on_exception)  // It may have an unfinished batch.
            for (auto& worker : workers) worker.interfere("commit");
    }
    workers.clear();
    check_output(j, count);
}

TEST(FormsDispatcher, ForwardsAQueueThroughRollbacksAndCuts)
{
    check_programs(100,
                   {{"a call meets a running listener", 25},
                    {"a commit is in doubt", 5},
                    {"order is required after a cut", 5}},
                   forward_queue);
}

}  // namespace
}  // namespace sluice::prop::forms::dispatchers::races
