// Listeners and requests as users see them.
#include "client/api/gated_close.hpp"
#include "client/api/unsent_reason.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/server/accepted_connection.hpp"
#include "client/server/listener_core.hpp"

#include <sluice/client/container.hpp>

namespace sluice::client {

using detail::accepted_connection;
using detail::connection_asked;
using detail::link_asked;
using detail::session_asked;

bool peer_request::answered() const noexcept { return state_->answered; }

namespace {

template <class Asked>
Asked& as_asked(auto const& state) noexcept
{
    return static_cast<Asked&>(*state);
}

/// The right to answer a request. An exception returns it, so that the peer is still refused.
class answer_attempt {
public:
    explicit answer_attempt(detail::peer_asked& asked) noexcept
        : asked_{asked}, is_first_{asked.take()}
    {
    }
    answer_attempt(answer_attempt const&) = delete;
    answer_attempt& operator=(answer_attempt const&) = delete;
    ~answer_attempt()
    {
        if (is_first_ && std::uncaught_exceptions() > exceptions_)
            asked_.answered = false;
    }
    explicit operator bool() const noexcept { return is_first_; }

private:
    detail::peer_asked& asked_;
    bool is_first_;
    int exceptions_ = std::uncaught_exceptions();
};

/// The peer learns a dynamic node's address from the reply, and may wait for ever for one. [3.5.3]
void name_dynamic_node(link_asked const& asked, terminus& granted)
{
    if (asked.dynamic_address.empty() || !granted.address.empty())
        return;
    granted.dynamic = true;
    granted.address = asked.dynamic_address;
}

/// Answers a link request with a new sender_core or receiver_core.
/// @returns its handle; null if the request has been answered before
template <class Core, class Options>
std::shared_ptr<Core> accept_link(std::shared_ptr<detail::peer_asked> const& state, Options options)
{
    auto& asked = as_asked<link_asked>(state);
    answer_attempt const first{asked};
    if (!first)
        return nullptr;
    name_dynamic_node(asked, asked.peer_sends ? options.target : options.source);
    options.name = asked.name;
    auto made = std::make_shared<Core>(asked.session, asked.session->user_pointer.lock(),
                                       asked.server.user_handle(), std::move(options));
    auto handle = detail::make_user_pointer(made);
    asked.on_strand(
        [state, made](accepted_connection& on) {
            on.requests().accept(as_asked<link_asked>(state), *made);
        },
        [made] { made->end_unattached(); });
    return handle;
}

}  // namespace

// ---- connections

std::string const& connection_request::container_id() const noexcept
{
    return as_asked<connection_asked>(state_).container_id;
}
std::string const& connection_request::hostname() const noexcept
{
    return as_asked<connection_asked>(state_).hostname;
}
std::string const& connection_request::user() const noexcept
{
    return as_asked<connection_asked>(state_).user;
}
std::string const& connection_request::peer() const noexcept
{
    return as_asked<connection_asked>(state_).peer;
}
std::vector<std::string> const& connection_request::desired_capabilities() const noexcept
{
    return as_asked<connection_asked>(state_).desired_capabilities;
}
bytes const& connection_request::properties() const noexcept
{
    return as_asked<connection_asked>(state_).properties;
}

connection connection_request::accept() const
{
    answer_attempt const first{*state_};
    if (!first)
        return {};
    auto user = detail::make_user_pointer(state_->connection);
    state_->on_strand([user](accepted_connection& on) { on.accept(user); });
    return connection{std::move(user)};
}

void connection_request::refuse(amqp_error why) const
{
    detail::require_none(detail::prepare_to_send(why));
    detail::warn_if_unsent(why, state_->connection->container(), "refuse()");
    if (answer_attempt const first{*state_}; first)
        state_->on_strand([why = std::move(why)](accepted_connection& on) { on.refuse(why); });
}

// ---- sessions

session session_request::accept(session_options options) const
{
    detail::require_none(detail::fault_in(options));
    answer_attempt const first{*state_};
    if (!first)
        return {};
    auto const& connection = state_->connection;
    auto made = std::make_shared<detail::session_core>(connection, state_->server.user_handle(),
                                                       true, std::move(options));
    auto handle = detail::make_user_pointer(made);
    made->user_pointer = handle;
    state_->on_strand(
        [state = state_, made](accepted_connection& on) {
            on.requests().accept(as_asked<session_asked>(state), *made);
        },
        [made] { made->end_unbegun(); });
    return session{std::move(handle)};
}

void session_request::refuse(amqp_error why) const
{
    detail::require_none(detail::prepare_to_send(why));
    detail::warn_if_unsent(why, state_->connection->container(), "refuse()");
    if (answer_attempt const first{*state_}; first)
        state_->on_strand([state = state_, why = std::move(why)](accepted_connection& on) {
            on.requests().refuse(as_asked<session_asked>(state), why);
        });
}

// ---- links

std::string const& link_request::name() const noexcept { return as_asked<link_asked>(state_).name; }
std::string const& link_request::user() const noexcept { return as_asked<link_asked>(state_).user; }
bool link_request::peer_sends() const noexcept { return as_asked<link_asked>(state_).peer_sends; }
bool link_request::to_coordinator() const noexcept
{
    return as_asked<link_asked>(state_).to_coordinator;
}
terminus const& link_request::source() const noexcept
{
    return as_asked<link_asked>(state_).source;
}
terminus const& link_request::target() const noexcept
{
    return as_asked<link_asked>(state_).target;
}
sender_settle_mode link_request::snd_settle_mode() const noexcept
{
    return as_asked<link_asked>(state_).snd_settle_mode;
}
receiver_settle_mode link_request::rcv_settle_mode() const noexcept
{
    return as_asked<link_asked>(state_).rcv_settle_mode;
}
std::uint64_t link_request::max_message_size() const noexcept
{
    return as_asked<link_asked>(state_).max_message_size;
}
bytes const& link_request::properties() const noexcept
{
    return as_asked<link_asked>(state_).properties;
}

session link_request::session() const
{
    return client::session{as_asked<link_asked>(state_).session};
}

sender_options link_request::sender_defaults() const
{
    auto const& asked = as_asked<link_asked>(state_);
    sender_options o;
    o.source = asked.source;
    o.source.filter.clear();
    name_dynamic_node(asked, o.source);
    o.target = asked.target;
    o.snd_settle_mode = asked.snd_settle_mode;
    o.rcv_settle_mode = asked.rcv_settle_mode;
    return o;
}

receiver_options link_request::receiver_defaults() const
{
    auto const& asked = as_asked<link_asked>(state_);
    receiver_options o;
    o.source = asked.source;
    o.target = asked.target;
    name_dynamic_node(asked, o.target);
    o.encoded_target = asked.encoded_target;
    o.snd_settle_mode = asked.snd_settle_mode;
    o.rcv_settle_mode = asked.rcv_settle_mode;
    return o;
}

sender link_request::accept_sender(sender_options options) const
{
    detail::require_none(detail::fault_in(options));
    if (peer_sends())
        return {};
    return sender{accept_link<detail::sender_core>(state_, std::move(options))};
}

receiver link_request::accept_receiver(receiver_options options) const
{
    detail::require_none(detail::fault_in(options));
    if (!peer_sends())
        return {};
    return receiver{accept_link<detail::receiver_core>(state_, std::move(options))};
}

void link_request::refuse(amqp_error why) const
{
    detail::require_none(detail::prepare_to_send(why));
    detail::warn_if_unsent(why, state_->connection->container(), "refuse()");
    if (answer_attempt const first{*state_}; first)
        state_->on_strand([state = state_, why = std::move(why)](accepted_connection& on) {
            on.requests().refuse(as_asked<link_asked>(state), why);
        });
}

// ---- listeners

std::uint16_t listener::port() const noexcept { return core_->port(); }
std::string listener::address() const { return core_->address(); }
std::size_t listener::connections() const noexcept { return core_->connections(); }
void listener::close() const { core_->close(); }
std::error_code listener::reload_tls(std::string* fault) const
{
    auto const& tls = core_->options().tls;
    return tls ? core_->reload_tls(*tls, fault) : make_error_code(error::invalid_state);
}
std::error_code listener::reload_tls(net::tls_server_options const& options,
                                     std::string* fault) const
{
    return core_->options().tls ? core_->reload_tls(options, fault)
                                : make_error_code(error::invalid_state);
}
executor listener::get_executor() const { return core_->completions()->get_executor(); }
void listener::start_stop(amqp_error why, detail::reply_ptr<> r) const
{
    if (auto const unfit = detail::refusal(detail::prepare_to_send(why)))
        return detail::refuse(*core_->completions(), std::move(r), unfit);
    detail::warn_if_unsent(why, core_->container(), "listener::stop()");
    core_->close();
    detail::close_through_gate(
        core_->container(), *core_->io(),
        {.handlers = core_->completions()->handlers(),
         .completions = core_->completions(),
         .what = "listener",
         .timeout = std::max(core_->options().stop_timeout, milliseconds{1'000}),
         .end = [core = core_,
                 why](detail::reply_ptr<> done) { core->start_stop(why, std::move(done)); }},
        std::move(r));
}

listener container::listen(std::string const& host, std::uint16_t port, listener_options options,
                           server_handlers handlers)
{
    detail::require_none(detail::fault_in(options));
    if (options.connection.password && !options.users && !options.check_password)
        detail::require_none("listener_options::connection.password does not protect a listener; "
                             "set users or check_password");
    if (options.connection.timeout == milliseconds{0})
        options.connection.timeout = default_timeout;
    auto made =
        std::make_shared<detail::listener_core>(core_, std::move(options), std::move(handlers));
    std::string fault;
    if (auto const failed = made->open(host, port, fault))
        net::throw_error(failed, fault);
    if (!core_->add(made))
        net::throw_error(make_error_code(error::operation_aborted),
                         "the container is being destroyed");
    made->completions()->reserve_thread();
    return listener{detail::make_user_pointer(std::move(made))};
}

void listener::stop(amqp_error why) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_stop(std::move(why), std::move(r)); });
}

}  // namespace sluice::client
