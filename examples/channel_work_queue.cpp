// A work queue that survives jobs that fail, jobs that take long, and workers that die.
//
//     channel_work_queue [URL]         sends two jobs and does them; by default on its own node
//     channel_work_queue URL FOLDER    is one worker, which writes each result into FOLDER
//
// The URL names a node, or Redis if that component is built.
#include <sluice/channel/channel.hpp>
#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>
#ifdef SLUICE_HAVE_REDIS
#include <sluice/redis/connection.hpp>
#endif

#include <boost/describe.hpp>

#include <chrono>
#include <fstream>
#include <functional>
#include <iostream>
#include <stdexcept>
#include <string>
#include <thread>

using namespace std::chrono_literals;

// [job]
struct job {
    int id = 0;
    std::string what{};
    int effort_ms = 0;
};
BOOST_DESCRIBE_STRUCT(job, (), (id, what, effort_ms))
// [job]

namespace {

sluice::channel<job> open_jobs(sluice::channels::store const& connection)
{
    // [open]
    sluice::channels::options const options{.capacity = 16,
                                            .visibility_timeout = 5s,
                                            .dead_letter = "bad-jobs",
                                            .keep_closed = 1h,
                                            .renews = true};
    auto jobs = sluice::channel<job>::open(connection, "jobs", options);
    // [open]
    return jobs;
}

void serve(sluice::channel<job> const& jobs, std::function<void(job const&)> const& work)
{
    // [consume]
    for (;;) {
        auto has_job = false;
        try {
            auto j = jobs.recv_ack();
            if (!j)
                break;  // The channel is closed, and every job is done or a dead letter.
            has_job = true;
            if ((*j)->what.empty()) {
                j->reject("it does not say what to do");  // Another try would not help.
                continue;
            }
            work(**j);  // An exception counts as a failed try.
            j->ack();   // If this throws, for example errc::expired, the job may run again.
        } catch (sluice::channels::undecodable_value const& e) {
            std::cerr << e.what() << '\n';
        } catch (std::exception const& e) {
            if (!has_job)
                throw;  // The channel or its connection has ended.
            std::cerr << "a job has failed: " << e.what() << '\n';
        }
    }
    // [consume]
}

/// Idempotent, because a job may run twice. The folder stands for a database.
void store_result(job const& j, std::string const& folder)
{
    std::this_thread::sleep_for(std::chrono::milliseconds{j.effort_ms});
    std::ofstream result{folder + "/" + std::to_string(j.id)};
    if (!(result << j.what << std::endl))
        throw std::runtime_error{"cannot write into " + folder};
}

void demonstrate(sluice::channel<job> const& jobs)
{
    // [produce]
    jobs.send({.id = 1, .what = "paint"});
    jobs.send({.id = 2, .what = "polish"});
    jobs.close();
    // [produce]
    auto calls = 0;
    serve(jobs, [&](job const& j) {
        if (++calls == 1)
            throw std::runtime_error{"the paint has not arrived yet"};
        std::cout << "job " << j.id << " is done: " << j.what << '\n';
    });
    std::cout << "all done, " << jobs.size() << " left\n";
}

sluice::channel<job> connect_to_jobs(sluice::client::container& container, std::string const& url)
{
#ifdef SLUICE_HAVE_REDIS
    if (url.starts_with("redis") || url.starts_with("valkey"))
        return open_jobs(sluice::redis::connect(container, url));
#endif
    return open_jobs(container.connect(url));
}

}  // namespace

int main(int argc, char** argv)
{
    sluice::node::node node;
    auto const url =
        argc > 1 ? std::string{argv[1]}
                 : "amqp://127.0.0.1:" + std::to_string(node.listen("127.0.0.1", 0).value());
    sluice::client::container container;
    auto const jobs = connect_to_jobs(container, url);
    if (argc > 2)
        serve(jobs, [&](job const& j) { store_result(j, argv[2]); });
    else
        demonstrate(jobs);
}
