// The container: URLs become connections.
#include "client/threads/diagnostics.hpp"
#include "client/api/connect_plan.hpp"
#include "client/driver/connection_core.hpp"
#include "client/driver/user_values.hpp"

#include <sluice/client/container.hpp>
#include <sluice/client/detail/build_check.hpp>

#include <algorithm>
#include <cstdio>

namespace sluice::client {
namespace {

/// Logs on the caller's thread, because the container's first use of Asio may already crash.
void report_build_options(container_options const* options)
{
    auto const text = detail::build_mismatch();
    if (text.empty() || (options && options->log_threshold == log_level::off))
        return;
    if (!options || !options->log) {
        std::fprintf(stderr, "sluice: error: %s\n", text.c_str());
        return;
    }
    try {
        options->log(log_level::error, text);
    } catch (...) {  // As for every log line.
    }
}

/// With Asio's old executors, the program's container_options have another layout.
bool options_are_readable()
{
    static_assert(detail::build_options[0].name == "BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT");
    return !detail::differs_in_program(0);
}

container_options only_one(std::initializer_list<container_options> given)
{
    if (!options_are_readable())
        report_build_options(nullptr);
    if (given.size() != 1)
        detail::require_none("a container takes one set of options");
    return *given.begin();
}

}  // namespace

container::container(container_options options)
{
    report_build_options(options_are_readable() ? &options : nullptr);
    detail::require_none(detail::fault_in(options));
    core_ = std::make_shared<detail::container_core>(std::move(options));
    core_->serve_futures();
    core_->watch_io_executor();
}

container::container(std::string id) : container(container_options{.id = std::move(id)}) {}

container::container(std::initializer_list<container_options> one) : container(only_one(one)) {}

container::~container() { core_->stop(); }

std::string const& container::id() const noexcept { return core_->id(); }

executor container::get_executor() const { return core_->completions().get_executor(); }

void detail::mute_send_warnings(container const& of)
{
    for (auto const topic : {stalled_senders_topic, unseen_failures_topic})
        of.core()->log()->mute(topic);
}

void container::start_connect(std::shared_ptr<detail::container_core> const& core, std::string url,
                              connection_options options, detail::reply_ptr<connection> r)
{
    auto [places, code, fault] = detail::plan_connect(url, options);
    auto const made =
        std::make_shared<detail::connection_core>(core, std::move(places), std::move(options));
    if (code)
        return made->fail_start(code, std::move(fault), std::move(r));
    if (auto& io = made->io();
        io.direct() && r->blocks()
        && !io.responds_within(std::min(made->options().timeout, default_timeout)))
        return made->fail_start(make_error_code(error::invalid_state),
                                "container_options::io_executor is not running; run it on another "
                                "thread, or use async_connect",
                                std::move(r));
    if (!core->add(made))
        return made->fail_start(make_error_code(error::operation_aborted),
                                "the container is being destroyed", std::move(r));
    made->start(std::move(r));
}

connection container::connect(std::string url, connection_options options)
{
    return detail::wait_for<connection>([&](detail::reply_ptr<connection> r) {
        start_connect(core_, std::move(url), std::move(options), std::move(r));
    });
}

}  // namespace sluice::client
