// The link pair to RabbitMQ's management node.
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/codec/codec.hpp>
#include <sluice/codec/value.hpp>

namespace sluice::client::detail {

inline constexpr std::string_view management_address = "/management";
inline constexpr std::string_view management_reply_to = "$me";

/// Makes `link` one of two links named `name` whose four termini are the node.
template <class Options>
void pair_with_management(Options& link, std::string const& name)
{
    if (link.name.empty())
        link.name = name;
    if (link.properties.empty())
        link.properties = encoded(value{value_map{{symbol{"paired"}, true}}});
    link.snd_settle_mode = sender_settle_mode::settled;
    link.source.address = link.target.address = management_address;
}

}  // namespace sluice::client::detail
