// Runs the chosen SASL mechanism and explains a refusal.
#include "client/driver/connection/login.hpp"

#include "client/threads/endpoint.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>

namespace sluice::client::detail {

login::login(connection_handle& owner, connection_options const& options,
             container_core const& container)
    : owner_{owner},
      options_{options},
      container_{container},
      next_{options.user, options.password},
      used_{next_}
{
}

void login::set_credentials(std::string user, std::string password)
{
    std::lock_guard const lock{mutex_};
    next_ = {std::move(user), std::move(password)};
}

bool login::has_new_credentials() const
{
    std::lock_guard const lock{mutex_};
    return options_.token || next_ != used_;
}

void login::reset(engine::connection& engine, dialer const& host,
                  net::stream_security const& security)
{
    engine_ = &engine;
    host_ = &host;
    exchange_.reset();
    has_sent_token_ = false;
    transport_ = {.encrypted = security.encrypted, .loopback = security.loopback};
}

std::string login::mechanism() const
{
    return exchange_ ? std::string{exchange_->mechanism()} : std::string{};
}

void login::warn(std::string const& text) const
{
    container_.log()->write(log_level::warning, "logins",
                            "login to " + owner_.where() + ": " + text);
}

/// Credentials are sent only with the first of our mechanisms that the peer offers. [5.3.2]
void login::on_mechanisms()
{
    {
        std::lock_guard const lock{mutex_};
        used_ = next_;
    }
    has_seen_azure_ = std::ranges::count(engine_->sasl_mechanisms(), "MSSBCBS") != 0;
    auto const before = std::exchange(
        choice_, choose_login(options_, used_, transport_, engine_->sasl_mechanisms()));
    if (choice_.code)
        return owner_.lose(choice_.code, choice_.fault + " (" + owner_.where() + ")");
    if (!choice_.unused.empty() && choice_.unused != before.unused)
        warn(choice_.unused);
    if (choice_.secret == login_secret::token)
        return fetch_token();
    start(used_.password.value_or(""));
}

template <class Work, class Then>
void login::offload(boost::asio::any_io_executor const& executor, Work work, Then then)
{
    boost::asio::post(executor, [this, owner = owner_.hold(), round = round_,
                                 work = std::move(work), then = std::move(then)] {
        owner->run_in_turn([this, round, then, done = work()] {
            if (round == round_)
                then(done);
        });
    });
}

/// The callback may block, and the connection's handlers may be waiting for this login.
void login::fetch_token()
{
    struct fetched {
        std::string token{};
        std::string fault{};
    };
    auto fetch = [this]() -> fetched {
        gate::entry const running{owner_.handlers()};
        if (owner_.handlers().is_closed())
            return {.fault = "was not called, because the connection is closing"};
        try {
            auto token = options_.token();
            return token.empty() ? fetched{.fault = "returned an empty token"}
                                 : fetched{.token = std::move(token)};
        } catch (...) {
            return {.fault = what_was_thrown()};
        }
    };
    auto use = [this](fetched const& got) {
        if (got.fault.empty())
            return start(got.token);
        owner_.lose(make_error_code(error::sasl_temporary_error),
                    "connection_options::token did not give a token for " + owner_.where() + ": it "
                        + got.fault);
    };
    offload(container_.token_executor(), fetch, std::move(use));
}

void login::start(std::string const& secret)
{
    has_sent_token_ = choice_.secret == login_secret::token;
    net::credentials const who{.user = used_.user.value_or(""), .password = secret};
    line_break_ = name_line_break(who, choice_.secret);
    auto made = make_sasl_client(choice_.mechanism, who, host_->url());
    if (!made)
        return owner_.lose(made.error(), "the user, password or token has a character that cannot "
                                         "be sent with SASL "
                                             + choice_.mechanism + line_break_remark());
    exchange_ = std::move(*made);
    auto const first = exchange_->initial_response();
    std::ignore = engine_->sasl_init(exchange_->mechanism(),
                                     first ? std::optional<bytes_view>{*first} : std::nullopt,
                                     host_->hostname());
}

void login::on_challenge()
{
    if (!exchange_)
        return owner_.lose(make_error_code(error::sasl_auth_failed),
                           "the peer at " + owner_.where()
                               + " sent a SASL challenge before a mechanism");
    auto const& challenge = engine_->sasl_bytes();
    if (!exchange_->is_slow(challenge))
        return respond(exchange_->respond(challenge));
    offload(
        container_.own_executor(),
        [exchange = exchange_, challenge] { return exchange->respond(challenge); },
        [this](result<bytes> const& response) { respond(response); });
}

void login::respond(result<bytes> response)
{
    if (!exchange_)
        return;
    if (response) {
        std::ignore = engine_->sasl_response(*response);
        return;
    }
    owner_.lose(response.error(), exchange_->fault().empty()
                                      ? "the peer at " + owner_.where()
                                            + " sent a SASL challenge that " + mechanism()
                                            + " does not have"
                                      : "SASL with " + owner_.where() + ": " + exchange_->fault());
}

void login::on_success()
{
    auto const ours = std::exchange(exchange_, nullptr);
    if (auto const failed = ours ? ours->finish(engine_->sasl_bytes()) : std::error_code{})
        owner_.lose(failed, "SASL with " + owner_.where() + ": " + ours->fault());
    else
        accepted_ = used_;
}

std::string login::describe_refusal(std::error_code code) const
{
    auto const name = exchange_ ? mechanism() : "exchange";
    auto const sasl = " (SASL " + name;
    auto text = "the peer at " + owner_.where();
    if (code == error::sasl_temporary_error)
        text += " cannot authenticate clients temporarily" + sasl
                + ", outcome sys-temp); try again later";
    else if (code == error::sasl_system_error)
        text += engine_->error().description.find("sys-perm") != std::string::npos
                    ? " has a permanent authentication fault" + sasl
                          + ", outcome sys-perm); ask its operator"
                    : " had a system error during authentication" + sasl
                          + ", outcome sys); see its log";
    else if (name == "EXTERNAL" || name == "ANONYMOUS")
        text +=
            " refused the login" + sasl
            + (choice_.unused.empty()
                   ? "); it may require a certificate, or a user and a password; ask its operator"
                   : ")");
    else if (has_sent_token_ || takes_token(name))
        text += " refused the token" + sasl + "); it may have expired, or be for another service";
    else if (accepted_ == used_)
        text += " refused the user or password" + sasl
                + "), although they worked before; the account may have changed, or the peer's "
                  "authentication backend may be down; reconnect_options::policy can retry";
    else
        text += " refused the user or password" + sasl + "); check both, or ask its operator";
    if (exchange_ && code == error::sasl_auth_failed)
        text += line_break_remark();
    if (exchange_ && !exchange_->fault().empty())
        text += "; " + exchange_->fault();
    if (exchange_ && !choice_.unused.empty())
        text += "; " + choice_.unused;
    return text;
}

}  // namespace sluice::client::detail
