// Connections, their links, and what is done later on the node's thread.
#include "node/node_core.hpp"

#include "codec/wording.hpp"
#include "net/exposure.hpp"
#include "node/must_allocate.hpp"
#include "node/peer.hpp"
#include "node/transactions/transactions.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/writer.hpp>

#include <cstdio>

namespace sluice::node::detail {
namespace {

constexpr clock_time sweep_every{250};
constexpr std::size_t transactions_least = 100;  // that a connection may have, at the least

bytes product()
{
    bytes out;
    map_writer map{out};
    map.add(symbol{"product"}, std::string_view{"sluice"});
    map.finish();
    return out;
}

std::string listener_url(std::string host, std::uint16_t port, node_transport under)
{
    if (host.empty() || host == "0.0.0.0")
        host = "127.0.0.1";
    else if (host.find(':') != host.npos)
        host = host == "::" ? "[::1]" : "[" + host + "]";
    return std::string{under.websocket ? "ws" : "amqp"} + (under.tls ? "s://" : "://") + host + ':'
           + std::to_string(port);
}

}  // namespace

node_core::node_core(node_options options)
    : options_{std::move(options)},
      memory_{options_},
      properties_{product()},
      io_{std::make_shared<io::io_thread>(nullptr,
                                          net::detail::signal_mask_for(options_.block_signals))},
      callbacks_{nullptr, net::detail::signal_mask_for(options_.block_signals)},
      timer_{io_->context()},
      away_{options_.suspended_max}
{
    if (!options_.users_file.empty() && options_.users)
        net::throw_error(make_error_code(error::invalid_argument),
                         "set either users_file or users, not both");
    if (options_.queue.deliveries_max != 0 && options_.queue.dead_letter.empty())
        net::throw_error(make_error_code(error::invalid_argument),
                         "deliveries_max requires a dead_letter queue");
    if (options_.queue.dead_letter_expired && options_.queue.dead_letter.empty())
        net::throw_error(make_error_code(error::invalid_argument),
                         "dead_letter_expired requires a dead_letter queue");
    if (!options_.on_warning)
        options_.on_warning = [](std::string const& text) {
            std::fprintf(stderr, "sluice node: warning: %s\n", text.c_str());
        };
    if (!options_.users_file.empty()) {
        std::string fault;
        auto read = net::sasl_users::read(options_.users_file, &fault);
        if (auto const twice = ": " + read.error().message(); !read && fault.ends_with(twice))
            fault.resize(fault.size() - twice.size());
        if (!read)
            net::throw_error(read.error(), fault);
        options_.users = std::make_shared<net::sasl_users const>(std::move(*read));
    }
    users_ = options_.users;
    boost::asio::post(io_->context(), [this] { arm_timer(); });
}

node_core::~node_core() { stop(milliseconds{0}); }

std::int64_t node_core::wall_clock() const noexcept
{
    return std::chrono::duration_cast<std::chrono::milliseconds>(
               std::chrono::system_clock::now().time_since_epoch())
        .count();
}

// ---- connections

result<std::uint16_t> node_core::listen(std::string const& host, std::uint16_t port,
                                        node_transport under, std::string* fault)
{
    using answer = result<std::uint16_t>;
    return ask(
        [&](node_core&) -> answer {
            if (under.tls && !peers_->has_tls()) {
                auto tls =
                    net::make_tls_server(options_.tls.value_or(net::tls_server_options{}), fault);
                if (!tls)
                    return unexpected{tls.error()};
                peers_->set_tls(std::move(*tls));
            }
            if (!options_.allow_anonymous && admits_anybody(under)
                && net::is_beyond_loopback(io_->executor(), host)) {
                if (fault)
                    *fault = "anybody who can reach '" + host
                             + "' could read and purge every queue; set node_options::users_file, "
                               "or allow_anonymous";
                return unexpected{sluice::error::invalid_argument};
            }
            auto const socket = net::tcp_listener::open(io_->executor(), host, port, fault);
            if (!socket)
                return unexpected{socket.error()};
            peers_->listen(*socket, {.tls = under.tls, .websocket = under.websocket});
            if (std::lock_guard const lock{stats_mutex_}; url_.empty())
                url_ = listener_url(host, (*socket)->port(), under);
            return (*socket)->port();
        },
        answer{unexpected{sluice::error::operation_aborted}});
}

bool node_core::admits_anybody(node_transport under) const
{
    auto const& tls = tls_options_ ? tls_options_ : options_.tls;
    return !users_ && !options_.check_password
           && !(under.tls && tls && net::requires_client_certificate(*tls));
}

std::string node_core::url() const
{
    std::lock_guard const lock{stats_mutex_};
    return url_;
}

std::error_code node_core::set_tls(net::tls_server_options const& options, std::string* fault)
{
    auto made = net::make_tls_server(options, fault);
    if (!made)
        return made.error();
    return ask(
        [&](node_core&) {
            peers_->set_tls(std::move(*made));
            tls_options_ = options;
            return std::error_code{};
        },
        make_error_code(sluice::error::operation_aborted));
}

void node_core::remove(peer& p)
{
    away_.on_connection_closed(&p, now());
    auto const held = peers_->find(p);
    if (!held)
        return;
    // It goes once nobody is inside of it.
    must_allocate(memory_, [&] { due_peers_.push_back(held); });
    peers_->remove(p);
    schedule();
}

void node_core::run_later(peer& p)
{
    auto held = std::exchange(p.due, true) ? nullptr : peers_->find(p);
    if (!held)
        return;
    must_allocate(memory_, [&] { due_peers_.push_back(std::move(held)); });
    schedule();
}

void node_core::schedule()
{
    if (std::exchange(scheduled_, true))
        return;
    must_allocate(memory_, [this] { boost::asio::post(io_->context(), [this] { run_due(); }); });
}

void node_core::resume_later(queue& q)
{
    if (std::exchange(q.due, true))
        return;
    must_allocate(memory_, [&] { due_queues_.push_back(q.shared()); });
    schedule();
}

void node_core::advance_later(destination& d)
{
    if (std::exchange(d.advance_due, true))
        return;
    must_allocate(memory_, [&] { due_lines_.push_back(d.shared_from_this()); });
    schedule();
}

void node_core::erase_later(destination& d)
{
    must_allocate(memory_, [&] { unused_.push_back(d.shared_from_this()); });
    schedule();
}

void node_core::run_due()
{
    scheduled_ = false;
    auto const attempt = [this](auto const& work) {
        try {
            memory_.with_reserve(work);
        } catch (std::bad_alloc const&) {
            memory_.release_reserve();  // the connections below still need their turn
        }
    };
    attempt([this] { channels_.flush(); });
    for (auto const& q : std::exchange(due_queues_, {})) {
        q->due = false;
        attempt([&] { q->resume(); });
    }
    for (auto const& d : std::exchange(due_lines_, {})) {
        attempt([&] { d->advance(); });
        d->advance_due = false;  // Last, because a failed attempt frees its own reservations.
    }
    for (auto const& p : std::exchange(due_peers_, {})) {
        p->due = false;
        p->run();
    }
    for (auto const& d : std::exchange(unused_, {}))
        if (d->unused())
            addresses_.erase(*d);
    publish();
}

// ---- messages

message_ptr node_core::make_message(bytes body, std::uint32_t format, std::uint64_t origin,
                                    amqp_error& why) const
{
    if (body.empty() && format == 0) {
        why = {condition::decode_error, "not a message: the delivery is empty [3.2]"};
        return {};
    }
    // Spare capacity is not accounted for. Trimming costs a copy, so only a backlog pays for it.
    if (body.capacity() != body.size()
        && (stored_bytes() > memory_.stored_max() / 32 || stats_.waiting > 0))
        body.shrink_to_fit();
    auto const wall = wall_clock();
    auto& fault = why.description;
    auto made = message::make(std::move(body), format, now(), wall, origin, &fault);
    if (!made)
        why = {condition::decode_error,
               "not a message: " + (fault.empty() ? made.error().message() : fault) + " [3.2]"};
    else if (auto const key = (*made)->delaying_annotation(wall); !key.empty())
        why = {condition::not_implemented,
               "the node cannot delay a delivery, which " + std::string{key} + " requests"};
    else if (options_.reject_durable && (*made)->durable())
        why = {condition::precondition_failed,
               "the node has no storage and is set to reject durable messages [3.2.1]"};
    else
        return std::move(*made);
    return {};
}

void node_core::begin_wait(std::size_t size) noexcept
{
    ++stats_.waiting;
    stats_.waiting_bytes += size;
    peers_->buffers().total += size;
}

void node_core::end_wait(std::size_t size) noexcept
{
    --stats_.waiting;
    stats_.waiting_bytes -= size;
    peers_->buffers().total -= size;
}

// ---- warnings

void node_core::report(std::function<void(std::string const&)> const& to, std::string_view text)
{
    constexpr std::size_t line_max = 1'024;
    auto ticket = to ? reports_.take() : nullptr;
    if (!ticket)
        return;
    callbacks_.post([&to, ticket = std::move(ticket), line = printable(text, line_max)]() mutable {
        ticket.reset();
        try {
            to(line);
        } catch (...) {  // There is nowhere left to report it.
        }
    });
}

void node_core::report_suppressed(clock_time time)
{
    for (auto const& line : warnings_.take_summaries(time)) report(options_.on_warning, line);
}

void node_core::on_refused(warning subject, std::string_view what, peer const* who,
                           amqp_error const& why) noexcept
{
    switch (subject) {
    case warning::login: ++stats_.logins_failed; break;
    case warning::connection: ++stats_.connections_refused; break;
    case warning::link: ++stats_.links_refused; break;
    case warning::request: ++stats_.requests_refused; break;
    default: ++stats_.refused;
    }
    warn(subject, [&] {
        return std::string{what} + (who ? " from " + who->description() : std::string{}) + ": "
               + why.description;
    });
}

void node_core::on_discarded(warning subject, destination const& from, std::uint64_t messages,
                             char const* why) noexcept
{
    stats_.dropped += messages;
    warn(subject, [&] {
        return "dropped " + quantity(messages, "message") + " of " + from.description() + ": "
               + why;
    });
}

void node_core::on_unrouted(destination const& to) noexcept
{
    ++stats_.unrouted;
    warn(warning::unrouted, [&] {
        return "dropped a message to " + to.description() + ": no subscription selects it";
    });
}

void node_core::warn_if_full(std::size_t more) noexcept
{
    if (more > memory_.stored_max() || stored_bytes() + more <= memory_.stored_max())
        return;
    warn(warning::node_full, [&] {
        auto const holder = addresses_.largest_holder();
        return "the node has reached stored_max (" + quantity(memory_.stored_max(), "byte") + ")"
               + (holder.empty() ? "" : "; the largest holder is ") + holder
               + "; set bytes_max below stored_max so that one queue cannot block the others";
    });
}

void node_core::on_out_of_memory()
{
    memory_.release_reserve();
    warn(warning::memory, [] {
        return "out of memory: a connection was closed; lower stored_max or give the process more "
               "memory";
    });
}

void node_core::on_channel_value_kept(std::string_view channel, std::string_view queue)
{
    warn(warning::kept_value, [&] {
        return "channel '" + std::string{channel}
               + "': a value was rejected, has used up its tries or cannot be decoded, and is kept "
                 "in the queue '"
               + std::string{queue} + "'";
    });
}

void node_core::on_dead_letter_refused(amqp_error const& why)
{
    on_refused(warning::dead_letter, "cannot dead-letter a message", nullptr, why);
}

// ---- links

void node_core::remember(node_link& l) { links_[l.key()] = &l; }

void node_core::forget(node_link& l)
{
    auto const it = links_.find(l.key());
    if (it != links_.end() && it->second == &l)
        links_.erase(it);
}

void node_core::steal(link_key const& key)
{
    auto const it = links_.find(key);
    if (it == links_.end())
        return;
    auto* const old = it->second;
    links_.erase(it);
    old->detach(condition::link_stolen,
                "link '" + key.name + "' of container '" + key.container
                    + "' was attached elsewhere [2.6.1]",
                true);
    // What it has not settled is the new link's to resume; the old peer may never answer.
    old->owner().end_link(old->engine_link(), ending::detached);
}

void node_core::suspend(std::shared_ptr<suspended> s)
{
    if (memory_.has_room(metadata_use::large_connection))
        away_.add(std::move(s), now());
    else
        s->expire();
}

// ---- transactions

bytes node_core::begin_transaction(peer& connection)
{
    // A tenth of all, so that nobody takes them from everybody else.
    auto const share = std::max(options_.transactions_max * 10, transactions_least);
    if (connection.transactions.size() >= share
        || transactions_.size() >= options_.transactions_max * 100)
        return {};
    auto const number = next_id();
    bytes id(8);
    for (unsigned i = 0; i < 8; ++i) id[i] = static_cast<std::byte>(number >> (56 - 8 * i));
    transactions_.emplace(id, std::make_unique<transaction>(connection, number));
    connection.transactions.insert(id);
    return id;
}

transaction* node_core::find_transaction(bytes const& id, peer const& connection) noexcept
{
    auto const it = transactions_.find(id);
    return it == transactions_.end() || &it->second->connection() != &connection ? nullptr
                                                                                 : it->second.get();
}

void node_core::end_transaction(bytes const& id)
{
    auto const it = transactions_.find(id);
    if (it == transactions_.end())
        return;
    auto const over = std::move(it->second);  // rolls back what is left, which may come back here
    transactions_.erase(it);
}

// ---- time

void node_core::arm_timer()
{
    timer_.expires_after(sweep_every);
    timer_.async_wait([this](boost::system::error_code ec) {
        if (ec || peers_->stopping())  // it may have been due when it was cancelled
            return;
        try {
            on_timer();
        } catch (std::bad_alloc const&) {
            memory_.release_reserve();  // the next sweep does the rest
        }
        must_allocate(memory_, [this] { arm_timer(); });
    });
}

void node_core::on_timer()
{
    auto const time = now();
    memory_.recover();
    away_.expire(time);
    channels_.on_time(time);
    channels_.flush();
    addresses_.on_time(time);
    for (auto const& [raw, p] : peers_->all()) p->update_accounts();
    expire_transactions(time);
    warn_if_full(1);
    report_suppressed(time);
    publish();
}

/// Only their connection remembers them, so that it can be told what became of them.
void node_core::expire_transactions(clock_time time)
{
    std::vector<std::unique_ptr<transaction>> over;  // they roll back, which may come back here
    for (auto it = transactions_.begin(); it != transactions_.end();) {
        if (it->second->until() > time) {
            ++it;
            continue;
        }
        auto& connection = it->second->connection();
        on_refused(warning::request, "rolled back a transaction", &connection,
                   {condition::transaction_timeout, "it exceeded transaction_timeout"});
        connection.touch();  // Its commit may be waiting.
        over.push_back(std::move(it->second));
        it = transactions_.erase(it);
    }
}

// ---- the end

void node_core::stop(milliseconds timeout)
{
    {
        std::lock_guard const lock{stop_mutex_};
        if (std::exchange(stopped_, true))
            return;
    }
    auto const done = stop_done_.get_future();
    boost::asio::post(io_->context(), [this, timeout] {
        timer_.cancel();
        if (timeout > milliseconds{0} && !peers_->at_rest())
            for (auto const& [key, l] : links_) l->on_stopping();
        peers_->stop(timeout);
    });
    done.wait();
    callbacks_.stop();
    io_->stop();
}

void node_core::on_stopped()
{
    run_due();  // publishes the last figures, which show what is lost with the node
    stats_final_ = true;
    addresses_.clear();
    must_allocate(memory_, [this] { report_suppressed(clock_time::max()); });
    stop_done_.set_value();
}

void node_core::publish() noexcept
{
    if (stats_final_)
        return;
    addresses_.count(stats_);
    stats_.connections = peers_->connections();
    stats_.connections_accepted = peers_->accepted();
    stats_.bytes = memory_.message_bytes();
    auto const& c = channels_.hub().count();
    stats_.channels = c.channels;
    stats_.channel_requests = c.waiting;
    stats_.channel_values = c.values;
    stats_.channel_bytes = channels_.stored_bytes();
    std::lock_guard const lock{stats_mutex_};
    published_ = stats_;
}

node_stats node_core::stats()
{
    auto const last = [&] {
        std::lock_guard const lock{stats_mutex_};
        return published_;
    };
    return ask(
        [](node_core& c) {
            c.publish();
            return c.stats_;
        },
        last());
}

}  // namespace sluice::node::detail
