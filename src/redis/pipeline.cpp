// Socket I/O, login and the heartbeat of one connection.
#include "redis/pipeline.hpp"

#include <sluice/channel/error.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/net/tls.hpp>

#include <boost/asio/post.hpp>

#include <algorithm>
#include <array>

namespace sluice::redis::detail {

pipeline::pipeline(context_ptr shared, endpoint where, role kind)
    : context_{std::move(shared)},
      where_{std::move(where)},
      role_{kind},
      tls_name_{where_.host},
      watchdog_{context_->executor}
{
}

void pipeline::start(events handlers)
{
    events_ = std::move(handlers);
    log_in();
    watch();
    connect();
}

void pipeline::connect()
{
    connecting_ = net::connect_tcp(
        context_->executor, where_.host, where_.port, {.timeout = context_->config.timeout},
        [self = shared_from_this()](net::connect_result r) {
            self->on_connected(std::move(r), self->context_->config.encrypted);
        });
}

std::string const& pipeline::password() const noexcept
{
    return role_ == role::sentinel ? context_->config.sentinel_password : context_->config.password;
}

fault pipeline::describe(std::error_code code, std::string const& text) const
{
    return {code, "Redis at " + printable(where_.to_string()) + ": " + text};
}

void pipeline::log_in()
{
    auto const& config = context_->config;
    auto const& user = role_ == role::sentinel ? config.sentinel_user : config.user;
    // The reply is not quoted, because an error about a command can repeat its arguments.
    auto const check = [self = shared_from_this()](reply const& r) {
        if (r.root().is_error())
            self->close(self->describe(make_error_code(channels::errc::not_allowed),
                                       r.error_kind() == "WRONGPASS"
                                           ? "login failed: wrong user or password"
                                           : "login failed: the server has no password set"));
    };
    if (!user.empty())
        send({"AUTH", user, password()}, check);
    else if (!password().empty())
        send({"AUTH", password()}, check);
    if (role_ == role::commands && config.database != 0)
        send({"SELECT", std::to_string(config.database)},
             [self = shared_from_this()](reply const& r) {
                 if (r.failure)
                     self->close(r.failure);
             });
}

/// A cluster or Sentinel may report by IP address the nodes whose certificate has the URL's name.
bool pipeline::next_tls_name()
{
    auto const& config = context_->config;
    if (!config.tls.server_name.empty()
        || std::ranges::find(config.seeds, where_.host, &endpoint::host) != config.seeds.end()
        || names_tried_ == config.seeds.size())
        return false;
    tls_name_ = config.seeds[names_tried_++].host;
    return true;
}

void pipeline::on_connected(net::connect_result result, bool needs_tls)
{
    connecting_.reset();
    if (failure_)
        return;
    if (result.code == error::tls_verify_failed && !first_refusal_)
        first_refusal_ = {result.code, "Redis: " + result.text};
    if (result.code == error::tls_verify_failed)
        return next_tls_name() ? connect() : close(first_refusal_);
    if (result.code)
        return close({result.code, "Redis: " + result.text});
    auto const& config = context_->config;
    if (needs_tls) {
        std::string why;
        auto const tls = context_->tls->load(config.tls, why);
        if (!tls)
            return close({make_error_code(error::tls_setup_failed), why});
        if (!why.empty())
            context_->warn("Redis: " + why);
        connecting_ = net::start_tls_client(std::move(result.stream), tls, tls_name_,
                                            [self = shared_from_this()](net::connect_result r) {
                                                self->on_connected(std::move(r), false);
                                            });
        return;
    }
    stream_ = std::move(result.stream);
    if (!password().empty() && !config.encrypted && !config.allow_plain_unencrypted
        && !stream_->security().loopback)
        return close(describe(make_error_code(error::invalid_argument),
                              "the password would be sent unencrypted; use rediss://, or set "
                              "allow_plain_unencrypted (--allow-plain-unencrypted)"));
    write();
    on_ready(net::readiness::read, {});
}

void pipeline::send(std::span<std::string_view const> words, reply_handler done,
                    milliseconds blocks_for)
{
    if (failure_) {
        if (done)
            boost::asio::post(
                context_->executor,
                [done = std::move(done), why = failure_]() mutable { done({.failure = why}); });
        return;
    }
    if (pending_.empty())
        silent_for_ = {};
    pending_.push_back({std::move(done), blocks_for});
    try {
        append_command(output_, words);
    } catch (std::bad_alloc const&) {
        return close_later(describe(make_error_code(error::resource_limit_exceeded),
                                    "the client is out of memory"));
    }
    write();
}

/// The confirmation of SUNSUBSCRIBE looks like the notice that a cluster sends when a slot moves,
/// so it is treated as a message. The command can also fail; a PING marks the end of either reply.
void pipeline::unsubscribe(std::string_view topic)
{
    if (failure_)
        return;
    append_command(output_, std::array<std::string_view, 2>{"SUNSUBSCRIBE", topic});
    send({"PING"}, nullptr);
    pending_.back().skips_errors = true;
}

void pipeline::write()
{
    while (stream_ && !write_blocked_ && written_ < output_.size()) {
        net::error_code ec;
        written_ += stream_->write_some(boost::asio::buffer(output_) + written_, ec);
        if (ec == boost::asio::error::would_block) {
            write_blocked_ = true;
            stream_->async_wait(net::readiness::write, shared_from_this());
        } else if (ec) {
            close_later(describe(net::why_lost(ec), ec.message()));
        }
    }
    if (written_ < output_.size() / 2)
        return;
    output_.erase(0, std::exchange(written_, 0));
    if (output_.empty() && output_.capacity() > (1U << 20))
        output_.shrink_to_fit();
}

void pipeline::on_ready(net::readiness which, net::error_code ec)
{
    if (failure_)
        return;
    if (ec)
        return close(describe(net::why_lost(ec), ec.message()));
    try {
        if (which == net::readiness::read)
            return read();
        write_blocked_ = false;
        silent_for_ = {};
        write();
    } catch (std::exception const& e) {
        close(describe(make_error_code(channels::errc::protocol_broken), printable(e.what())));
    }
}

void pipeline::read()
{
    std::array<char, 32'768> buffer;
    while (!failure_) {
        net::error_code ec;
        auto const size = stream_->read_some(boost::asio::buffer(buffer), ec);
        if (ec == boost::asio::error::would_block)
            break;
        if (ec)
            return close(describe(net::why_lost(ec), ec.message()));
        silent_for_ = {};
        reader_.feed({buffer.data(), size});
        for (auto r = reader_.next(); r && !failure_; r = reader_.next()) dispatch(*r);
        if (size < buffer.size() && !context_->config.encrypted)  // TLS may hold more
            break;
    }
    if (!failure_)
        stream_->async_wait(net::readiness::read, shared_from_this());
}

void pipeline::dispatch(reply& r)
{
    auto const root = r.root();
    if (role_ == role::subscriber
        && (root[0].text() == "smessage" || root[0].text() == "sunsubscribe"))
        return events_.on_message(root[1].text(), root[2].text());
    if (r.failure)
        r.failure = describe(r.failure.code, r.failure.text);
    // This is sent before any command is read, so it is no reply. A later attempt may succeed.
    if (r.failure && root.text().starts_with("ERR max number of clients"))
        return close(r.failure);
    if (pending_.empty())
        return close(r.failure ? r.failure
                               : describe(make_error_code(channels::errc::protocol_broken),
                                          "a reply without a command"));
    // MISCONF is the reply to the PING, never to the SUNSUBSCRIBE before it.
    if (r.failure && r.error_kind() != "MISCONF"
        && std::exchange(pending_.front().skips_errors, false))
        return;
    auto done = std::move(pending_.front().done);
    pending_.pop_front();
    if (done)
        done(r);
}

/// Silence is counted in ticks, so that a suspended client does not blame the server.
void pipeline::watch()
{
    auto const tick = context_->config.timeout / 8 + milliseconds{1};
    watchdog_.expires_after(tick);
    watchdog_.async_wait([this, tick, self = shared_from_this()](net::error_code) {
        if (failure_)
            return;
        auto const timeout = context_->config.timeout;
        silent_for_ += tick;
        if (pending_.empty() && silent_for_ >= timeout / 2)
            send({"PING"}, nullptr);
        else if (!pending_.empty() && silent_for_ > timeout + tick + pending_.front().blocks_for)
            return close(describe(make_error_code(error::timed_out),
                                  "no response within " + std::to_string(timeout.count()) + " ms"));
        watch();
    });
}

void pipeline::close_later(fault why)
{
    write_blocked_ = true;
    boost::asio::post(context_->executor,
                      [self = shared_from_this(), why = std::move(why)] { self->close(why); });
}

void pipeline::close(fault const& why)
{
    if (failure_)
        return;
    auto const self = shared_from_this();
    failure_ = why;
    watchdog_.cancel();
    if (auto const connecting = std::exchange(connecting_, nullptr))
        connecting->cancel();
    if (stream_)
        stream_->close();
    if (events_.on_failure)
        events_.on_failure(failure_);
    for (auto& p : std::exchange(pending_, {})) send({}, std::move(p.done));
}

}  // namespace sluice::redis::detail
