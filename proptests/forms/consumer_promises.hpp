// What docs/guides/failures.md and consumer.hpp promise about each try of one consumer.
#pragma once

#include "forms/consumer_jobs.hpp"
#include "forms/timing.hpp"

namespace sluice::prop::forms {

class consumer_promises {
public:
    /// A message whose latest try in this consumer has failed.
    struct failed_job {
        unsigned failures = 0;
        unsigned returns = 0;
        unsigned attempts = 0;
        unsigned prior_deliveries = 0;
        bool was_returned = false;  ///< by the latest try
        bool was_ever_counted = false;
        delivery_number delivery{};
        stopwatch first_start{};
        stopwatch first{};
        stopwatch latest{};
    };

    consumer_promises(world& in, application const& app, job_queue& queue,
                      client::consumer_options options)
        : world_{in}, app_{app}, queue_{queue}, options_{std::move(options)}
    {
    }

    void on_start(job& j, client::delivery const& d);
    /// Before the handler settles or throws.
    void on_result(job& j, client::delivery const& d, std::string_view result,
                   stopwatch const& began);
    void on_return();
    /// After a call of pause() or stop() has begun.
    void on_halt(bool is_final);
    /// Before a call of resume().
    void on_resume();
    /// After any other change.
    void review();
    /// Waits for a moment in which no handler starts or ends, and checks status().
    void check_status(client::consumer const& of) const;

    client::consumer_options const& options() const { return options_; }
    unsigned running() const { return running_; }
    bool is_stopped() const { return is_stopped_; }
    std::map<unsigned, failed_job> const& failed() const { return failed_; }
    /// False if a limit, its source or its predecessor can hold it up.
    bool is_unhindered = true;

private:
    bool is_undisturbed() const { return queue_.is_exact() && !queue_.is_shared; }
    bool follows_in_group(job const& j) const;
    bool may_count_as_retry(job const& j) const;
    std::size_t counted_as_retries_max() const;
    void check_order(job const& j);
    void check_retry(job const& j, failed_job const& past, client::delivery const& d) const;
    void check_backoff(job const& j, failed_job const& past) const;

    world& world_;
    application const& app_;
    job_queue& queue_;
    client::consumer_options const options_;
    duty working_{world_, "A free worker takes a new message at once"};
    std::map<unsigned, failed_job> failed_;
    /// Since the first failure after which the consumer has certainly seen no success.
    std::optional<stopwatch> run_;
    unsigned run_length_ = 0;  // the first tries that have failed since then
    std::size_t stored_during_a_run_ = 0;
    std::size_t stored_before_a_cut_ = 0;
    unsigned cuts_ = 0;
    unsigned running_ = 0;
    unsigned events_ = 0;
    unsigned failed_tries_ = 0;
    unsigned successes_ = 0;
    unsigned returns_ = 0;  // and rollbacks, of all messages
    stopwatch latest_failure_;
    stopwatch has_free_worker_;
    std::optional<stopwatch> halted_;
    std::optional<stopwatch> lost_;
    unsigned starts_after_halt_ = 0;
    bool is_stopped_ = false;
    bool may_have_set_aside_ = false;
    bool has_returned_ = false;
    bool may_search_in_vain_ = false;  // a message that was rolled back can expire at the broker
    bool has_settled_and_thrown_ = false;
    bool has_failed_slowly_ = false;
};

}  // namespace sluice::prop::forms
