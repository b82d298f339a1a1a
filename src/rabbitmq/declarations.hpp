// The topology that a management object has declared and not deleted.
#pragma once

#include <sluice/rabbitmq/topology.hpp>

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <variant>

namespace sluice::rabbitmq {

using declaration = std::variant<exchange, queue, binding>;

/// Not thread-safe.
class declarations {
public:
    /// Replaces an earlier declaration of the same entity.
    void add(declaration d);
    /// Removes the entity and its bindings.
    void remove(declaration const& d);
    /// Moves the entity and its bindings.
    void move_to(declarations& other, declaration const& d);
    /// Removes the oldest entities, with their bindings.
    void limit_to(std::size_t size_max);
    bool contains(declaration const& d) const { return find(d) != nullptr; }
    /// The same entity as it was declared, or null.
    declaration const* find(declaration const& d) const;
    std::size_t size() const noexcept { return all_.size(); }
    /// Exchanges, queues, and then the bindings between them.
    std::vector<declaration> in_dependency_order() const;

private:
    using number = std::uint64_t;  // in the order of declaration

    /// 0 if the entity is unknown.
    number number_of(declaration const& d) const;
    /// The numbers of the entity and its bindings, the oldest first.
    std::vector<number> with_bindings(declaration const& d) const;
    declaration extract(number which);

    std::map<number, declaration> all_;
    /// Each declaration by its name, and each binding also by the names of its ends.
    std::set<std::pair<std::string, number>> index_;
    number last_ = 0;
};

}  // namespace sluice::rabbitmq
