// A transacted listener that forwards a queue, and its broker, around the dispatcher's core.
#pragma once

#include <sluice/dispatch/detail/core.hpp>
#include <sluice/error.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace sluice::test::outages {

using namespace dispatch::detail;

struct situation {
    bool resumes_links = false;
    bool sends_after_drain = false;
    bool deletes_released = false;
    bool ignores_drain = false;
    bool local = false;
    bool accepts_itself = false;  ///< in the transaction, before each commit or rollback
    int batch = 1;  ///< messages in a transaction; beyond 1, with rollback_on_exception
    bool fast_network = false;
    bool loses_accepts = false;  ///< a cut finds them unwritten, so their deliveries are stale
};

enum class fault { cut, restore, deadline, refusal, exception, rollback, register_again, count_ };

/// step() follows a fixed schedule, and inject() deviates from it.
class outage_model final : links {
public:
    static constexpr int messages = 4;

    explicit outage_model(situation s)
        : is_{s},
          core_{*this,
                {.automatic = false,
                 .transacted = true,
                 .reconnects = true,
                 .rollback_on_exception = s.batch > 1}}
    {
        for (int n = 1; n <= messages; ++n) queue_.insert(n);
        add_consumer();
        core_.change(dispatch::lifecycle_event::start);
    }

    /// @returns false once nothing is left to do
    bool step()
    {
        return (is_.fast_network ? peer_sends() || transmit() || run_program()
                                 : run_program() || transmit() || peer_sends())
               || restore();
    }

    /// @returns false if it cannot happen now
    bool inject(fault what)
    {
        switch (what) {
        case fault::cut: return cut();
        case fault::restore: return restore();
        case fault::deadline:
            if (!call_ || call_->at == request::phase::done)
                return false;
            core_.late(*call_);
            return true;
        case fault::refusal: return has_sent_ && !call_ && !std::exchange(refuses_, true);
        case fault::exception:
            if (!core_.in_hand() || call_)
                return false;
            keeps_order_ = keeps_order_ && is_.batch > 1;
            return end_listener(true);
        case fault::rollback: return core_.in_hand() && !call_ && ask(request_kind::rollback);
        case fault::register_again:
            if (!core_.remove(id_))
                return false;
            // Without a detach, what the peer has buffered overtakes the released prefetch.
            keeps_order_ =
                keeps_order_ && is_.local && (!is_.sends_after_drain || is_.deletes_released);
            return true;
        case fault::count_: break;
        }
        return false;
    }

    /// The first broken promise; empty if there is none. @pre step() has returned false
    std::string verdict()
    {
        expect(!core_.closed() && !call_, "the dispatcher has ended, or a call hangs");
        expect(!keeps_order_ || std::ranges::is_sorted(output_), "the order has changed");
        std::ranges::sort(output_);
        expect(output_ == std::vector{1, 2, 3, 4}, "a message was not forwarded exactly once");
        expect(queue_.empty() && lent_.empty(), "a message is left in the queue");
        for (auto const& [number, result] : results_)
            expect(result == error::transaction_in_doubt
                       || (committed_.contains(number) ? !result
                                                       : result == error::transaction_rolled_back),
                   "a commit's result is false");
        return broken_;
    }

private:
    using frames = std::deque<std::function<void()>>;

    struct message final : item {
        message(outage_model& in, int value) : model{in}, n{value} { model.held_.push_back(this); }
        ~message() override { std::erase(model.held_, this); }
        outage_model& model;
        int n;
        bool told = false;
        int accepted_in_call = -1;
        validity is = validity::valid;
    };

    // ---- the program

    void add_consumer()
    {
        core_.add(++id_, {.prefetch = 2,
                          .waits = true,
                          .local = is_.local,
                          .sends_after_drain = is_.sends_after_drain});
        core_.adopt(id_, id_ - 1);
        core_.ready(id_);
    }
    bool run_program()
    {
        if (std::exchange(handed_back_, false)) {
            add_consumer();
            return true;
        }
        if (call_)
            return end_call();
        if (!core_.in_hand())
            return begin_listener();
        if (has_sent_)
            return ++in_batch_ >= is_.batch || output_.size() + 1 == messages
                       ? ask(request_kind::commit)
                       : end_listener(false);
        if (core_.awaits_transaction())
            return false;
        if (!core_.use_transaction(true))
            return end_listener(true);
        write([this, n = current_] { sends_.push_back(n); });
        return has_sent_ = true;
    }
    bool begin_listener()
    {
        auto const* const m = static_cast<message*>(core_.next());
        if (!m)
            return false;
        expect(m->is == validity::valid, "a message of a lost link is delivered");
        seen_.insert(current_ = m->n);
        return true;
    }
    bool end_listener(bool threw)
    {
        has_sent_ = false;
        if (threw)
            in_batch_ = 0;
        core_.returned(threw);
        return true;
    }
    bool ask(request_kind kind)
    {
        ++calls_;
        in_batch_ = 0;
        if (is_.accepts_itself)
            accept_in_transaction();
        core_.ask(call_.emplace(kind));
        core_.serve_now(*call_);
        return true;
    }
    void accept_in_transaction()
    {
        for (auto* const m : held_)
            if (m->at == item::stage::in_hand && m->is == validity::valid && !m->told
                && core_.use_transaction(true) && retire(*m))
                m->accepted_in_call = calls_;
    }
    bool end_call()
    {
        if (call_->at != request::phase::done)
            return false;
        auto const result = call_->result;
        if (call_->kind == request_kind::commit)
            results_.emplace_back(calls_, result);
        core_.leave(*call_);
        call_.reset();
        return end_listener(static_cast<bool>(result));
    }

    // ---- the connection

    void write(std::function<void()> frame)
    {
        if (connected_)
            to_peer_.push_back(std::move(frame));
    }
    static bool run_first(frames& of)
    {
        if (of.empty())
            return false;
        auto const first = std::move(of.front());
        of.pop_front();
        first();
        return true;
    }
    bool transmit() { return run_first(completions_) || run_first(to_peer_) || run_first(to_us_); }
    bool cut()
    {
        if (!std::exchange(connected_, false))
            return false;
        to_peer_.clear();
        to_us_.clear();
        sends_.clear();
        accepts_.clear();
        peer_credit_ = 0;
        for (auto* const m : held_)
            if (m->is == validity::valid && (!m->told || is_.loses_accepts))
                m->is = validity::away;
        if (std::exchange(discharges_, false))
            completions_.push_back(
                [this] { core_.discharged(make_error_code(error::transaction_in_doubt)); });
        if (std::exchange(declares_, false))
            completions_.push_back(
                [this] { core_.declared(make_error_code(error::connection_lost)); });
        core_.connection_lost();
        return true;
    }
    bool restore()
    {
        if (std::exchange(connected_, true))
            return false;
        take_all_back();
        for (auto* const m : held_) {
            if (m->is != validity::away)
                continue;
            m->is = is_.resumes_links && !m->told ? validity::valid : validity::stale;
            if (m->is == validity::valid)
                lent_.insert(queue_.extract(m->n));
        }
        peer_credit_ = credit_;
        core_.connection_restored();
        core_.link_restored(id_);
        return true;
    }

    // ---- the broker

    void take_all_back()
    {
        queue_.merge(lent_);
        buffered_.clear();
    }
    void buffer_next()
    {
        buffered_.push_back(*queue_.begin());
        lent_.insert(queue_.extract(queue_.begin()));
    }
    bool peer_sends()
    {
        if (peer_credit_ == 0 || (buffered_.empty() && queue_.empty()))
            return false;
        if (buffered_.empty())
            buffer_next();
        --peer_credit_;
        to_us_.push_back([this, n = buffered_.front()] {
            credit_ -= std::min(credit_, 1U);
            auto m = std::make_unique<message>(*this, n);
            m->arrival = ++arrivals_;
            core_.arrived(std::move(m), id_);
        });
        buffered_.pop_front();
        return true;
    }
    void peer_discharges(int number, bool commits)
    {
        for (auto const n : std::exchange(accepts_, {})) {
            expect(lent_.erase(n) == 1, "a message is accepted that the broker has taken back");
            if (!commits)
                queue_.insert(n);
        }
        if (commits) {
            output_.insert(output_.end(), sends_.begin(), sends_.end());
            committed_.insert(number);
        }
        sends_.clear();
        to_us_.push_back([this, commits] {
            discharges_ = false;
            core_.discharged(commits ? std::error_code{}
                                     : make_error_code(error::transaction_rolled_back));
        });
    }

    // ---- links

    void set_credit(consumer_id, std::uint32_t credit) override
    {
        credit_ = credit;
        write([this, credit] { peer_credit_ = credit; });
    }
    void add_credit(consumer_id, std::uint32_t more) override
    {
        credit_ += more;
        write([this, more] { peer_credit_ += more; });
    }
    void drain(consumer_id of, std::uint64_t round) override
    {
        credit_ = 0;
        // Only RabbitMQ 3 fails a drain at once, and no message is held back there. So a drain that
        // looks for a returned message fails by its timeout, after the peer has used the credit.
        if (is_.ignores_drain && connected_ && core_.knows(of)
            && core_.at() == dispatch::service::idle)
            return write([this, of, round] {
                while (peer_sends()) {}
                to_us_.push_back([this, of, round] { core_.drained(of, round, false); });
            });
        if (is_.ignores_drain)
            return completions_.push_back([this, of, round] { core_.drained(of, round, false); });
        write([this, of, round] {
            while ((!is_.sends_after_drain || !buffered_.empty()) && peer_sends()) {}
            if (std::exchange(peer_credit_, 0) > 0 && !queue_.empty())
                buffer_next();
            to_us_.push_back([this, of, round] { core_.drained(of, round, true); });
        });
    }
    void ask_for_echo(consumer_id of) override
    {
        set_credit(of, 0);
        write([this, of] { to_us_.push_back([this, of] { core_.echoed(of); }); });
    }
    bool returns_by_detach(consumer_id) const override { return is_.deletes_released; }
    bool open_stand_in(consumer_id of) override
    {
        if (is_.deletes_released)
            completions_.push_back([this, of] { core_.stand_in_opened(of, true); });
        return is_.deletes_released;
    }
    void reattach(consumer_id) override
    {
        for (auto const* const m : held_)
            expect(m->told || m->is != validity::valid,
                   "a detach returns a message that is in use");
        write([this] {
            take_all_back();
            for (auto const n : accepts_) lent_.insert(queue_.extract(n));
        });
    }
    void hand_back(consumer_id) override { handed_back_ = true; }
    void forget(consumer_id) override {}
    bool prepare_commit() override { return true; }
    bool retire(item& it) override
    {
        auto& m = static_cast<message&>(it);
        write([this, n = m.n] { accepts_.push_back(n); });
        return m.told = true;
    }
    void doom() override { doomed_call_ = calls_; }
    void discharge(current_transaction::ending how) override
    {
        auto const commits = how == current_transaction::ending::commit && doomed_call_ != calls_
                             && !std::exchange(refuses_, false);
        discharges_ = true;
        write([this, number = calls_, commits] { peer_discharges(number, commits); });
        declare();
    }
    void declare() override
    {
        expect(connected_ && !std::exchange(declares_, true), "a needless declare");
        write([this] {
            to_us_.push_back([this] {
                declares_ = false;
                core_.declared({});
            });
        });
    }
    void tell(item& it, answer a) override
    {
        auto& m = static_cast<message&>(it);
        if (m.is == validity::stale || std::exchange(m.told, true) || a == answer::leave)
            return;
        expect(a == answer::release || (a == answer::fail && seen_.contains(m.n)),
               "an unseen message is counted as failed");
        write([this, n = m.n] {
            if (lent_.erase(n) == 1 && !is_.deletes_released)
                queue_.insert(n);
        });
    }
    bool answered(item const& it) const override { return static_cast<message const&>(it).told; }
    bool answered_in_transaction(item const& it) const override
    {
        return static_cast<message const&>(it).accepted_in_call == calls_;
    }
    validity validity_of(item const& it) const override
    {
        return static_cast<message const&>(it).is;
    }
    std::uint64_t fingerprint(item const& it) const override
    {
        return static_cast<std::uint64_t>(static_cast<message const&>(it).n);
    }
    time_point now() const override { return {}; }
    void end_session() override { expect(false, "the session is ended"); }
    bool keeps(item const&) const override { return is_.local; }

    void expect(bool holds, char const* what)
    {
        if (!holds && broken_.empty())
            broken_ = what;
    }

    situation const is_;
    std::string broken_;

    // the program
    consumer_id id_ = 0;
    std::optional<request> call_;
    int calls_ = 0;
    int current_ = 0;
    int in_batch_ = 0;
    bool has_sent_ = false;
    bool keeps_order_ = true;
    std::set<int> seen_;
    std::vector<std::pair<int, std::error_code>> results_;

    // the client
    frames completions_, to_peer_, to_us_;
    std::vector<message*> held_;
    std::uint32_t credit_ = 0;
    std::uint64_t arrivals_ = 0;
    int doomed_call_ = 0;
    bool connected_ = true;
    bool discharges_ = false;
    bool declares_ = false;
    bool handed_back_ = false;

    // the broker
    std::set<int> queue_, lent_, committed_;
    std::deque<int> buffered_;
    std::vector<int> sends_, accepts_, output_;
    std::uint32_t peer_credit_ = 0;
    bool refuses_ = false;

    core core_;
};

}  // namespace sluice::test::outages
