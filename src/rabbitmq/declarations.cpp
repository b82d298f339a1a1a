// The topology that a management object has declared and not deleted.
#include "rabbitmq/declarations.hpp"

#include "rabbitmq/http.hpp"

#include <algorithm>

namespace sluice::rabbitmq {
namespace {

/// Bindings that differ only in their arguments have the same name.
std::string index_name(declaration const& d)
{
    if (auto const* const q = std::get_if<queue>(&d))
        return "q" + q->name;
    if (auto const* const e = std::get_if<exchange>(&d))
        return "e" + e->name;
    auto const& b = std::get<binding>(d);
    std::string name = "b";
    for (auto const* const part : {&b.source, &b.to_queue, &b.to_exchange, &b.key})
        name.append(std::to_string(part->size())).append(":").append(*part);
    return name;
}

std::string name_as_end(declaration const& end) { return "-" + index_name(end); }

std::vector<std::string> index_names(declaration const& d)
{
    std::vector<std::string> names{index_name(d)};
    if (auto const* const b = std::get_if<binding>(&d)) {
        names.push_back(name_as_end(exchange{.name = b->source}));
        if (!b->to_queue.empty())
            names.push_back(name_as_end(queue{.name = b->to_queue}));
        if (!b->to_exchange.empty())
            names.push_back(name_as_end(exchange{.name = b->to_exchange}));
    }
    return names;
}

}  // namespace

declarations::number declarations::number_of(declaration const& d) const
{
    auto const name = index_name(d);
    auto const* const b = std::get_if<binding>(&d);
    for (auto at = index_.lower_bound({name, 0}); at != index_.end() && at->first == name; ++at)
        if (!b
            || http::same_arguments(std::get<binding>(all_.at(at->second)).arguments, b->arguments))
            return at->second;
    return 0;
}

std::vector<declarations::number> declarations::with_bindings(declaration const& d) const
{
    std::vector<number> found;
    if (auto const own = number_of(d); own != 0)
        found.push_back(own);
    auto const name = name_as_end(d);
    for (auto at = index_.lower_bound({name, 0}); at != index_.end() && at->first == name; ++at)
        found.push_back(at->second);
    std::ranges::sort(found);
    return found;
}

declaration declarations::extract(number which)
{
    for (auto& name : index_names(all_.at(which))) index_.erase({std::move(name), which});
    return std::move(all_.extract(which).mapped());
}

void declarations::add(declaration d)
{
    if (auto const old = number_of(d); old != 0)
        extract(old);
    auto names = index_names(d);
    all_.emplace(++last_, std::move(d));
    for (auto& name : names) index_.emplace(std::move(name), last_);
}

void declarations::remove(declaration const& d)
{
    for (auto const each : with_bindings(d)) extract(each);
}

void declarations::move_to(declarations& other, declaration const& d)
{
    for (auto const each : with_bindings(d)) other.add(extract(each));
}

void declarations::limit_to(std::size_t size_max)
{
    while (all_.size() > size_max) {
        auto const oldest = extract(all_.begin()->first);
        remove(oldest);
    }
}

declaration const* declarations::find(declaration const& d) const
{
    auto const found = number_of(d);
    return found == 0 ? nullptr : &all_.at(found);
}

std::vector<declaration> declarations::in_dependency_order() const
{
    std::vector<declaration> ordered;
    for (std::size_t kind = 0; kind < std::variant_size_v<declaration>; ++kind)
        for (auto const& [order, d] : all_)
            if (d.index() == kind)
                ordered.push_back(d);
    return ordered;
}

}  // namespace sluice::rabbitmq
