// Keeps a new receiver's attach behind the detaches of its predecessors.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

namespace sluice::client::detail {

class connection_core;
class link_core;

/// A new receiver may need the exclusive queue or the name of one that the application has just
/// dropped. So it waits while a receiver is stopping, and while one with its name is closing.
/// One for each connection; strand only.
class attach_order {
public:
    explicit attach_order(connection_core& owner) noexcept : owner_{owner} {}

    /// @returns false if `receiver` has to wait for a call of attach_if_waiting()
    bool admits(link_core& receiver);
    void on_stop_begun() noexcept { ++stopping_; }
    void on_stop_ended();
    void on_link_ended();

private:
    void resume();

    connection_core& owner_;
    std::size_t stopping_ = 0;
    std::vector<std::weak_ptr<link_core>> waiting_;
};

}  // namespace sluice::client::detail
