// Failover order, redirects and advertised hosts.
#include "client/state/host_list.hpp"

#include "codec/ascii_case.hpp"
#include "io/backoff.hpp"

#include <algorithm>
#include <cctype>

namespace sluice::client::detail {
namespace {

bool is_host_name(std::string_view name)
{
    constexpr std::size_t length_max = 253;
    return !name.empty() && name.size() <= length_max && std::ranges::all_of(name, [](char c) {
        return std::isalnum(static_cast<unsigned char>(c)) != 0
               || std::string_view{".-_:"}.find(c) != std::string_view::npos;
    });
}

std::string text_at(value_map const& map, char const* key)
{
    auto const* const found = map.find(key);
    return std::string{found ? found->text().value_or("") : ""};
}

}  // namespace

host_list::host_list(std::vector<net::url> listed) : listed_{listed.size()}
{
    for (auto& url : listed) hosts_.push_back({std::move(url)});
}

void host_list::advance() noexcept
{
    detour_.reset();
    index_ = (index_ + 1) % hosts_.size();
}

bool host_list::leave()
{
    auto const left = find(current().url);
    for (std::size_t i = 0; i < hosts_.size(); ++i) {
        advance();
        if (find(current().url) != left)
            return true;
    }
    return false;
}

/// The current host's scheme and path, at another name and port.
std::optional<host_list::host> host_list::at(std::string const& name, std::uint16_t port) const
{
    if (!is_host_name(name))
        return std::nullopt;
    host made{current().url};
    made.url.host = name;
    if (port != 0)
        made.url.port = port;
    return made;
}

std::optional<std::size_t> host_list::find(net::url const& url) const
{
    for (std::size_t i = 0; i < hosts_.size(); ++i)
        if (hosts_[i].url.port == url.port
            && lower_case(hosts_[i].url.host) == lower_case(url.host))
            return i;
    return std::nullopt;
}

bool host_list::redirect(redirection const& to,
                         std::function<bool(redirection const&)> const& allowed)
{
    auto target = at(to.network_host, to.port);
    if (!target)
        return false;
    if (auto const known = find(target->url)) {
        if (current().url.tls && !hosts_[*known].url.tls)
            return false;
        target->url = hosts_[*known].url;
        index_ = *known;
    } else if (!allowed || !allowed(to)) {
        return false;
    }
    target->hostname = is_host_name(to.hostname) ? to.hostname : "";
    detour_ = std::move(target);
    return true;
}

void host_list::learn(value_map const& properties)
{
    auto const* const found = properties.find("failover-server-list");
    auto const* const entries = found ? found->get_if<value_list>() : nullptr;
    if (!entries)
        return;
    // The host in use stays, because an Artemis backup advertises only its partner.
    if (index_ > listed_)
        std::swap(hosts_[listed_], hosts_[index_]);
    index_ = std::min(index_, listed_);
    hosts_.resize(std::max(listed_, index_ + 1));
    for (auto const& entry : *entries) {
        auto const* const map = entry.get_if<value_map>();
        auto const* const port = map ? map->find("port") : nullptr;
        auto const number = port ? port->integer().value_or(-1) : 0;
        if (!map || number < 0 || number > 0xffff || hosts_.size() >= listed_ + advertised_max)
            continue;
        auto added = at(text_at(*map, "network-host"), static_cast<std::uint16_t>(number));
        auto const scheme = text_at(*map, "scheme");
        auto const tls = scheme == "amqps" || scheme == "wss";
        if (!added || find(added->url) || (added->url.tls && !tls && !scheme.empty()))
            continue;
        added->url.tls = added->url.tls || tls;
        if (auto name = text_at(*map, "hostname"); is_host_name(name))
            added->hostname = std::move(name);
        hosts_.push_back(std::move(*added));
    }
}

bool move_pacing::try_move(std::size_t hosts, clock_time now)
{
    if (now - moved_at_ >= 2 * stay_max)  // The last search has ended.
        moves_ = 0;
    auto const round = (moves_ + 1) / hosts;
    if (round > 0 && now - moved_at_ < backoff{.first = stay_min, .max = stay_max}.delay(round - 1))
        return false;
    ++moves_;
    moved_at_ = now;
    return true;
}

}  // namespace sluice::client::detail
