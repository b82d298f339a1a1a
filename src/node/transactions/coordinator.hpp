// The coordinator's end of a controller link: transactions declared and discharged. [4.2, 4.3]
#pragma once

#include "node/node_link.hpp"

#include <sluice/codec/types.hpp>

#include <set>
#include <utility>
#include <vector>

namespace sluice::node::detail {

class coordinator_link final : public node_link {
public:
    /// @param can_reject the controller knows the outcome `rejected`
    coordinator_link(peer& p, engine::receiver& r, bool can_reject)
        : node_link{p, r}, receiver_{r}, can_reject_{can_reject}
    {
    }
    ~coordinator_link() override;
    void on_event(engine::event const& e) override;
    void retry() override;
    /// What is open on it is rolled back. [4.3]
    void on_ended(ending how) override;

private:
    void declare(engine::incoming_delivery& d, raw_value body);
    void discharge(engine::incoming_delivery& d, raw_value body);
    void finish(engine::incoming_delivery& d, bytes const& id, bool commits);
    void refuse(engine::incoming_delivery& d, std::string_view condition, std::string text);
    void roll_back() noexcept;

    engine::receiver& receiver_;
    bool can_reject_;
    std::set<bytes> open_;
    // Commits whose messages wait for room. The link's credit bounds them.
    std::vector<std::pair<engine::incoming_delivery*, bytes>> postponed_;
};

}  // namespace sluice::node::detail
