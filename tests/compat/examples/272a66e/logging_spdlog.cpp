// Sends the library's log to spdlog.
#include <sluice/client/client.hpp>

#include <spdlog/spdlog.h>

namespace client = sluice::client;

int main()
{
    // [log]
    client::container_options options;
    options.log_threshold = client::log_level::info;
    options.log = [](client::log_level level, std::string_view text) {
        switch (level) {
        case client::log_level::error: return spdlog::error("sluice: {}", text);
        case client::log_level::warning: return spdlog::warn("sluice: {}", text);
        case client::log_level::info: return spdlog::info("sluice: {}", text);
        default: return spdlog::debug("sluice: {}", text);
        }
    };
    client::container container{options};
    // [log]
    auto const server = container.listen("127.0.0.1", 0);
    container.connect(server.address()).close();
}
