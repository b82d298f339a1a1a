// A process that runs many jobs at once, each on its own thread. README.md has the protocol.
#pragma once

#include <algorithm>
#include <atomic>
#include <future>
#include <iostream>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <sstream>
#include <string>

namespace interop {

class agent_job {
public:
    agent_job(std::string id, std::istream& words) : id_{std::move(id)}
    {
        for (std::string key, value; words >> key >> value;) settings_[key] = value;
    }

    bool has(std::string const& key) const { return settings_.contains(key); }
    std::string const& text(std::string const& key) const { return settings_.at(key); }
    int number(std::string const& key) const { return std::stoi(text(key)); }

    void report(std::string event) const
    {
        static std::mutex output;
        std::ranges::replace(event, '\n', ' ');
        std::lock_guard const lock{output};
        std::cout << id_ << ' ' << event << std::endl;
    }

    /// The body of message `n`, which starts with `#0007#`.
    std::string body(int n) const
    {
        auto made = '#' + std::to_string(10'000 + n).substr(1) + '#';
        made.resize(static_cast<std::size_t>(number("bytes")), 'x');
        return made;
    }

    void stop()
    {
        stopped_ = true;
        stopped_.notify_all();
    }
    bool stopped() const { return stopped_; }
    void wait_for_stop() const { stopped_.wait(false); }

private:
    std::string id_;
    std::map<std::string, std::string> settings_;
    std::atomic<bool> stopped_{false};
};

/// Calls `run(job, entry)` for each job on the standard input, and reports its error and its end.
template <class Job>
void serve_jobs(void (*run)(std::shared_ptr<Job> const&, std::string const&))
{
    std::cin.tie(nullptr);
    std::map<std::string, std::shared_ptr<Job>> jobs;
    std::list<std::future<void>> running;
    for (std::string line; std::getline(std::cin, line);) {
        std::istringstream words{line};
        std::string id, entry;
        words >> id >> entry;
        if (entry == "stop") {
            jobs.at(id)->stop();
            continue;
        }
        running.remove_if([](auto const& f) {
            return f.wait_for(std::chrono::seconds{0}) == std::future_status::ready;
        });
        jobs[id] = std::make_shared<Job>(id, words);
        running.push_back(std::async(std::launch::async, [run, job = jobs[id], entry] {
            try {
                run(job, entry);
            } catch (std::exception const& e) {
                job->report(std::string{"error "} + e.what());
            }
            job->report("end");
        }));
    }
    for (auto const& each : jobs) each.second->stop();
}

}  // namespace interop
