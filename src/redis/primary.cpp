// Checks a server, runs scripts on it and waits for its replicas.
#include "redis/primary.hpp"

#include <sluice/channel/error.hpp>
#include <sluice/codec/printable.hpp>

#include <boost/asio/post.hpp>

#include <algorithm>

namespace sluice::redis::detail {
namespace {

constexpr milliseconds replica_count_lifetime{100};
// Sentinel promotes a replica about a second before it announces the new primary.
constexpr milliseconds promotion_notice{4'000};
constexpr milliseconds first_wait{100};

std::string_view info_field(std::string_view info, std::string const& name)
{
    auto const at = info.find("\n" + name + ":");
    if (at == info.npos)
        return {};
    info.remove_prefix(at + name.size() + 2);
    return info.substr(0, info.find('\r'));
}

}  // namespace

void script_call::add_keys(channel_keys const& of)
{
    keys.insert(keys.end(), {of.meta, of.values});
    if (!of.dead.empty())
        keys.emplace_back(of.dead);
}

primary::primary(context_ptr shared, endpoint const& where)
    : context_{std::move(shared)},
      commands_{std::make_shared<pipeline>(context_, where, pipeline::role::commands)},
      subscriber_{std::make_shared<pipeline>(context_, where, pipeline::role::subscriber)},
      suspicion_{context_->executor}
{
}

void primary::start()
{
    auto const on_failure = [weak = weak_from_this()](fault const& why) {
        if (auto const self = weak.lock())
            self->close(why);
    };
    auto const on_message = [weak = weak_from_this()](std::string_view topic,
                                                      std::string_view message) {
        auto const self = weak.lock();
        if (!self)
            return;
        if (auto const it = self->listeners_.find(topic); it != self->listeners_.end())
            listener{it->second}(message);  // a copy, because it may unsubscribe
    };
    commands_->start({.on_failure = on_failure});
    subscriber_->start({.on_failure = on_failure, .on_message = on_message});
    commands_->send({"INFO"},
                    [self = shared_from_this()](reply const& r) { self->on_server_info(r); });
}

void primary::close(fault const& why)
{
    if (failed_before(clock::time_point::max()))
        return;
    failed_at_ = clock::now();
    commands_->close(why);
    subscriber_->close(why);
    suspect_until_ = {};
    suspicion_.cancel();
    boost::asio::post(context_->executor, [lost = std::exchange(listeners_, {})] {
        for (auto const& entry : lost) entry.second({});
    });
}

void primary::on_server_info(reply const& r)
{
    if (r.failure)
        return close(r.failure);
    auto const info = r.root().text();
    auto const version = info_field(info, "redis_version");
    if (version.find('.') == 1 && version[0] < '7')
        return close(commands_->describe(make_error_code(channels::errc::server_error),
                                         "version " + printable(version)
                                             + " is too old; channels need Redis 7.0 or Valkey"));
    id_ = info_field(info, "run_id").substr(0, 16);
    if (id_.empty())
        id_ = where().to_string();
    if (auto const policy = info_field(info, "maxmemory_policy"); policy.starts_with("allkeys"))
        context_->warn(
            commands_
                ->describe({}, "maxmemory-policy " + printable(policy)
                                   + " can delete channels and their values; set it to noeviction")
                .text);
    on_replication_info(info);
}

void primary::on_replication_info(std::string_view info)
{
    if (info_field(info, "role") != "master")
        return close(
            commands_->describe(make_error_code(channels::errc::server_error),
                                "the server is a read-only replica; connect to the primary"));
    unsigned online = 0;
    constexpr std::string_view marker = "state=online";
    for (auto at = info.find(marker); at != info.npos; at = info.find(marker, at + 1)) ++online;
    // The missing replica may have been promoted, and then writes to this server are lost.
    auto const& config = context_->config;
    if (online < replicas_online_ && config.wait_for_replicas && !config.sentinel.empty())
        suspect_until_ = clock::now() + promotion_notice;
    replicas_online_ = online;
}

void primary::ping(reply_handler done) { commands_->send({"PING"}, std::move(done)); }

void primary::run(std::shared_ptr<script_call const> call, reply_handler done)
{
    if (auto const now = clock::now(); now - counted_at_ > replica_count_lifetime) {
        counted_at_ = now;
        commands_->send({"INFO", "replication"}, [self = shared_from_this()](reply const& r) {
            if (!r.failure)
                self->on_replication_info(r.root().text());
        });
    }
    evaluate(std::move(call), true, std::move(done));
}

void primary::evaluate(std::shared_ptr<script_call const> call, bool by_digest, reply_handler done)
{
    auto const key_count = std::to_string(call->keys.size());
    std::vector<std::string_view> words{by_digest ? "EVALSHA" : "EVAL",
                                        by_digest ? call->code->sha1 : call->code->text, key_count};
    words.insert(words.end(), call->keys.begin(), call->keys.end());
    words.insert(words.end(), call->arguments.begin(), call->arguments.end());
    if (call->asking)
        commands_->send({"ASKING"}, nullptr);
    commands_->send(words, [self = shared_from_this(), call, by_digest,
                            done = std::move(done)](reply const& r) mutable {
        if (by_digest && r.error_kind() == "NOSCRIPT")
            return self->evaluate(call, false, std::move(done));
        if (r.error_kind() == "READONLY")  // reconnect: the host name may lead to the new primary
            self->close(r.failure);
        done(r);
    });
}

unsigned primary::replicas_needed() const noexcept
{
    auto const& config = context_->config;
    return std::max(config.replicas_min, config.wait_for_replicas ? replicas_online_ : 0);
}

bool primary::is_unreplicated() const noexcept
{
    auto const now = clock::now();
    return replicas_needed() == 0 && now >= suspect_until_
           && now - counted_at_ <= replica_count_lifetime;
}

void primary::confirm(fault_handler done)
{
    if (replicas_needed() == 0 && clock::now() >= suspect_until_)
        return done({});
    unconfirmed_.push_back(std::move(done));
    confirm_next();
}

void primary::confirm_next()
{
    if (!confirming_.empty() || unconfirmed_.empty())
        return;
    confirming_.swap(unconfirmed_);
    waited_ = {};
    wait_for_replicas();
}

/// WAIT does not notice a replica that leaves, so it is repeated with growing timeouts and the
/// replicas are counted in between.
void primary::wait_for_replicas()
{
    if (clock::now() < suspect_until_) {
        suspicion_.expires_at(suspect_until_);
        suspicion_.async_wait(
            [self = shared_from_this()](net::error_code) { self->wait_for_replicas(); });
        return;
    }
    auto const needed = replicas_needed();
    auto const left = context_->config.replica_timeout - waited_;
    auto const timeout =
        std::max(std::min(std::max(first_wait, 3 * waited_), left), milliseconds{1});
    waited_ += timeout;
    commands_->send(
        {"WAIT", std::to_string(needed), std::to_string(timeout.count())},
        [self = shared_from_this(), needed](reply const& r) { self->on_waited(r, needed); },
        timeout);
}

void primary::on_waited(reply const& r, unsigned needed)
{
    auto const unknown = make_error_code(error::outcome_unknown);
    wait_refusal_ = {};
    if (r.error_kind() == "NOPERM" || r.root().text().starts_with("ERR unknown command")) {
        auto const* const cause = "the server has replicas, but does not allow WAIT; allow it, or "
                                  "set wait_for_replicas=false";
        wait_refusal_ = commands_->describe(r.failure.code, cause);
        return end_confirmation({unknown, wait_refusal_.text + " (the primary has the write)"});
    }
    auto const confirmed = r.root().number();
    if (r.failure || confirmed >= needed)
        return end_confirmation(r.failure);
    commands_->send({"INFO", "replication"}, [this, self = shared_from_this(), needed, confirmed,
                                              unknown](reply const& info) {
        if (info.failure)
            return end_confirmation(info.failure);
        on_replication_info(info.root().text());
        auto const timeout = context_->config.replica_timeout;
        if (waited_ < timeout || replicas_needed() < needed)
            return wait_for_replicas();
        end_confirmation(commands_->describe(
            unknown, "the primary has the write, but only " + std::to_string(confirmed) + " of "
                         + std::to_string(needed) + " replicas confirmed it within "
                         + std::to_string(timeout.count()) + " ms"));
    });
}

void primary::end_confirmation(fault const& why)
{
    for (auto const& done : std::exchange(confirming_, {})) done(why);
    confirm_next();
}

void primary::subscribe(std::string const& topic, listener on_message, reply_handler done)
{
    listeners_[topic] = std::move(on_message);
    subscriber_->send({"SSUBSCRIBE", topic}, std::move(done));
}

void primary::unsubscribe(std::string const& topic)
{
    if (listeners_.erase(topic) != 0)
        subscriber_->unsubscribe(topic);
}

}  // namespace sluice::redis::detail
