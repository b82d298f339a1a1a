// The dispatcher's core with a world that only records what it is told, for tests of single
// decisions. Each message's content is one letter.
#pragma once

#include <sluice/dispatch/detail/core.hpp>
#include <sluice/error.hpp>

#include <gtest/gtest.h>

#include <array>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace sluice::test::recorded {

using namespace dispatch::detail;

struct letter final : item {
    char content = 0;
    bool is_answered = false;
    bool is_in_transaction = false;
    validity is = validity::valid;
    std::shared_ptr<int> counted;
};

struct leak_check {
    ~leak_check() { EXPECT_EQ(letters.use_count(), 1) << "a message has outlived the core"; }
    std::shared_ptr<int> letters = std::make_shared<int>();
};

class recorded_core : links {
public:
    static constexpr core::options transacted{.automatic = false, .transacted = true};

    explicit recorded_core(core::options how = transacted) : core_{*this, how}
    {
        core_.change(dispatch::lifecycle_event::start);
    }
    virtual ~recorded_core() = default;
    core* operator->() { return &core_; }

    /// What the core has told the world since the last call, such as "drain 1; release a".
    std::string said() { return std::exchange(said_, {}); }
    /// The credit that the core last set for the consumer, and all that it has added since.
    std::uint32_t granted(consumer_id id) { return granted_[id]; }
    /// The latest arrival with this content. @pre the core still holds it
    letter& operator[](char content) { return *letters_.at(content); }

    void add(consumer_id id, settings how)
    {
        is_local_[id] = how.local;
        core_.add(id, how);
    }
    void arrive(std::string_view contents, consumer_id to = 1)
    {
        for (auto const content : contents) {
            auto m = std::make_unique<letter>();
            m->content = content;
            m->counted = leaks_.letters;
            m->arrival = ++arrivals;
            letters_[content] = m.get();
            core_.arrived(std::move(m), to);
        }
    }
    /// Takes messages as receive() does, until none is left or it has `count_max`.
    std::string receive(consumer_id id = 1, std::size_t count_max = 100)
    {
        std::string out;
        for (; out.size() < count_max; core_.take(id)) {
            core_.skip_obsolete(id);
            if (!core_.peek(id))
                break;
            out += content_of(*core_.peek(id));
        }
        return out;
    }
    /// Hands the next message to its listener. @returns "" if there is none
    std::string call_listener()
    {
        auto const* const it = core_.next();
        return it ? content_of(*it) : "";
    }
    request& begin(request_kind kind)
    {
        auto& r = requests_.emplace_back(kind);
        core_.ask(r);
        if (kind != request_kind::barrier)  // It comes from another thread.
            core_.serve_now(r);
        return r;
    }
    /// Answers as a healthy peer would until the latest request is done, and leaves it.
    std::error_code finish(std::error_code discharge_result = {})
    {
        auto& r = requests_.back();
        for (auto turns = 0; turns < 4 && r.at != request::phase::done; ++turns) {
            complete_drains();
            for (auto const id : std::exchange(stand_ins_, {})) core_.stand_in_opened(id, true);
            if (core_.transaction().at() == current_transaction::state::discharging)
                core_.discharged(discharge_result);
            if (core_.transaction().at() == current_transaction::state::declaring)
                core_.declared({});
        }
        if (r.at != request::phase::done)
            return std::make_error_code(std::errc::operation_in_progress);
        core_.leave(r);
        return r.result;
    }
    std::error_code run(request_kind kind)
    {
        begin(kind);
        return finish();
    }
    void complete_drains()
    {
        for (auto const& [id, round] : std::exchange(drains_, {})) core_.drained(id, round, true);
    }
    /// The program accepts it in the transaction.
    void retire(char content)
    {
        (*this)[content].is_answered = (*this)[content].is_in_transaction = true;
    }
    void pass(std::chrono::milliseconds time)
    {
        now_ += time;
        core_.tick();
    }

    std::uint64_t arrivals = 0;  ///< the latest delivery-id
    bool can_detach = false;
    bool is_log = false;
    bool has_failed_send = false;
    bool has_pending_send = false;
    char cannot_retire = 0;
    mutable std::size_t looks_at_answers = 0;

private:
    static letter const& of(item const& it) { return static_cast<letter const&>(it); }
    static std::string content_of(item const& it) { return {of(it).content}; }
    void say(std::string const& what) { said_ += (said_.empty() ? "" : "; ") + what; }
    void say(char const* what, consumer_id id) { say(what + (' ' + std::to_string(id))); }

    void set_credit(consumer_id id, std::uint32_t credit) override
    {
        say("credit", id);
        said_ += '=' + std::to_string(credit);
        granted_[id] = credit;
    }
    void add_credit(consumer_id id, std::uint32_t more) override
    {
        say("credit", id);
        said_ += '+' + std::to_string(more);
        granted_[id] += more;
    }
    void drain(consumer_id id, std::uint64_t round) override
    {
        say("drain", id);
        drains_[id] = round;
    }
    void ask_for_echo(consumer_id id) override { say("echo", id); }
    bool returns_by_detach(consumer_id) const override { return can_detach; }
    bool open_stand_in(consumer_id id) override
    {
        if (!can_detach)
            return false;
        say("stand-in", id);
        stand_ins_.push_back(id);
        return true;
    }
    void reattach(consumer_id id) override { say("reattach", id); }
    void hand_back(consumer_id id) override { say("hand back", id); }
    void forget(consumer_id id) override { say("forget", id); }
    bool prepare_commit() override { return !has_failed_send; }
    bool await_sends() override { return has_pending_send; }
    bool retire(item& it) override
    {
        if (of(it).content == cannot_retire)
            return false;
        say("retire " + content_of(it));
        return static_cast<letter&>(it).is_answered = true;
    }
    void doom() override { say("doom"); }
    void discharge(current_transaction::ending how) override
    {
        constexpr std::array names{"commit", "roll back", "roll back for good"};
        say(names.at(static_cast<std::size_t>(how)));
    }
    void declare() override { say("declare"); }
    void tell(item& it, answer a) override
    {
        constexpr std::array names{"accept ", "release ", "fail ", "clear ", "leave "};
        if (!it.settled && !std::exchange(static_cast<letter&>(it).is_answered, true))
            say(names.at(static_cast<std::size_t>(a)) + content_of(it));
    }
    bool answered(item const& it) const override
    {
        ++looks_at_answers;
        return of(it).is_answered;
    }
    bool answered_in_transaction(item const& it) const override { return of(it).is_in_transaction; }
    validity validity_of(item const& it) const override { return of(it).is; }
    std::uint64_t fingerprint(item const& it) const override
    {
        return static_cast<unsigned char>(of(it).content);
    }
    time_point now() const override { return now_; }
    void end_session() override { say("end"); }
    bool keeps(item const& it) const override { return is_log || is_local_.at(it.to); }

    std::string said_;
    std::map<char, letter*> letters_;
    std::map<consumer_id, bool> is_local_;
    std::map<consumer_id, std::uint32_t> granted_;
    std::map<consumer_id, std::uint64_t> drains_;
    std::list<consumer_id> stand_ins_;
    std::list<request> requests_;
    time_point now_{};
    leak_check leaks_;
    core core_;
};

}  // namespace sluice::test::recorded
