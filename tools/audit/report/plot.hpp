// The plots of one link as inline SVG.
#pragma once

#include "tools/audit/report/html.hpp"
#include "tools/audit/report/timeline.hpp"

namespace sluice::tools {

/// Deliveries, credit, session window and unsettled deliveries on one time axis, with the stalls.
markup plot_markup(link_timeline const& link, time_series const& window);

}  // namespace sluice::tools
