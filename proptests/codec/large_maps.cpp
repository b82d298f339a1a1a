// A map of any size behaves like a plain list of pairs that is searched from the front.
#include "codec/detail/map_index.hpp"
#include "generators.hpp"
#include "report.hpp"

#include <sluice/codec/validation.hpp>

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <random>

namespace sluice::prop::large_maps_test {
namespace {

using pairs = std::vector<value_map::entry>;

/// Names that want one slot in every table of up to 1,024, as a hostile peer would choose them.
std::vector<std::string> const& colliding_names()
{
    static auto const names = [] {
        std::vector<std::string> found;
        for (auto n = 0; found.size() != 3 * detail::map_index::probes_max; ++n)
            if (auto name = "x-" + std::to_string(n); detail::map_index::hash(name) % 1024 == 1020)
                found.push_back(std::move(name));
        return found;
    }();
    return names;
}

/// Changes a map and a list in the same way.
class trial {
public:
    trial()
    {
        for (auto i = codec_pick(0, 3) == 0 ? 12 : 0; i != 0; --i)
            others_.push_back(codec_value(2));
    }

    void step()
    {
        auto const choice = below(100);
        if (choice < 50)
            assign(name());
        else if (choice < 75)
            add();
        else if (choice < 87)
            erase(name());
        else if (choice < 91)
            replace_map();
        else if (choice < 93)
            map_.reserve(map_.size() + below(60));
        else if (exposes_)
            change_key_through_reference();
        // The entries may later return to the same address, which does not revive the reference.
        if (map_.begin() != first_at_reference_)
            reference_ = nullptr;
        look_up(key());
    }

    void check_all(shares& met)
    {
        RC_ASSERT(std::ranges::equal(map_, list_));
        for (auto const& entry : list_) look_up(entry.first);
        auto const repeated = std::ranges::find_if(
            list_, [&](auto const& entry) { return first_equal(entry.first) != &entry; });
        auto const all_text = others_.empty();
        if (all_text)
            check_violation(find_violation(value{map_}, "v"), repeated);
        if (all_text) {
            auto const repeated_text = std::ranges::find_if(list_, [&](auto const& entry) {
                return first_text(*entry.first.text()) != &entry;
            });
            message m;
            m.footer = std::move(map_);
            check_violation(find_violation(m), repeated_text);
        }
        auto const is_large = list_.size() > 40;
        met.met("large, with unique keys", is_large && repeated == list_.end());
        met.met("large, with a repeated key", is_large && repeated != list_.end());
        met.met("large, with keys of other types", is_large && !all_text);
        met.met("large, with keys changed through references", is_large && exposes_);
        met.met("more colliding keys than probes",
                collides_ && list_.size() > detail::map_index::probes_max + 10);
    }

private:
    std::size_t below(std::size_t limit) { return random_() % limit; }

    std::string name()
    {
        auto const& names = colliding_names();
        auto const n = below(names.size());
        return collides_ ? names[n] : "x-" + std::to_string(n);
    }

    value key()
    {
        if (!others_.empty() && below(3) == 0)
            return below(2) == 0 ? others_[below(others_.size())]
                                 : value{static_cast<std::uint32_t>(below(40))};
        return below(2) == 0 ? value{name()} : value{symbol_string{name()}};
    }

    value_map::entry* first_text(std::string_view text)
    {
        auto const at =
            std::ranges::find_if(list_, [&](auto& e) { return e.first.text() == text; });
        return at == list_.end() ? nullptr : &*at;
    }

    value_map::entry* first_equal(value const& wanted)
    {
        auto const at = std::ranges::find(list_, wanted, &value_map::entry::first);
        return at == list_.end() ? nullptr : &*at;
    }

    /// The value in the map at the place that `entry` has in the list.
    value const* in_map(value_map::entry const* entry) const
    {
        return entry ? &map_.begin()[entry - list_.data()].second : nullptr;
    }

    void look_up(value const& wanted)
    {
        RC_ASSERT(map_.size() == list_.size());
        auto const finds_key = map_.find_key(wanted) == in_map(first_equal(wanted));
        RC_ASSERT(finds_key);
        auto const text = wanted.text();
        auto const finds_text = !text || map_.find(*text) == in_map(first_text(*text));
        RC_ASSERT(finds_text);
    }

    void assign(std::string const& text)
    {
        auto const as_symbol = below(2) == 0;
        (as_symbol ? map_[symbol{text}] : map_[std::string_view{text}]) = ++serial_;
        if (auto* const known = first_text(text))
            known->second = serial_;
        else
            list_.emplace_back(as_symbol ? value{symbol{text}} : value{text}, serial_);
    }

    void add()
    {
        auto const added = key();
        auto const text = added.text();
        if (!repeats_ && (text ? first_text(*text) : first_equal(added)))
            return;
        map_.add(added, ++serial_);
        list_.emplace_back(added, serial_);
    }

    void erase(std::string const& text)
    {
        auto const count = std::erase_if(list_, [&](auto& e) { return e.first.text() == text; });
        RC_ASSERT(map_.erase(text) == count);
        if (count != 0)
            reference_ = nullptr;
    }

    void replace_map()
    {
        value_map next{{"old", 1}};
        auto const how = below(4);
        if (how == 0) {
            next = map_;
        } else if (how == 1) {
            next = value_map{map_};
        } else if (how == 2) {
            next = std::move(map_);
        } else {
            auto const wire = encoded(value{map_});
            bytes_view in{wire};
            value back;
            RC_ASSERT(!decode(in, back));
            next = std::move(*back.get_if<value_map>());
        }
        map_ = std::move(next);
        if (how != 2)
            reference_ = nullptr;
    }

    /// A reference from add_null() lasts until the entries move, which changes the capacity.
    void change_key_through_reference()
    {
        if (!reference_ || map_.size() > room_ || below(4) == 0) {
            map_.reserve(room_ = map_.size() + 1 + below(60));
            reference_ = &map_.add_null();
            first_at_reference_ = map_.begin();
            list_.emplace_back();
        }
        reference_->first = key();
        list_[static_cast<std::size_t>(reference_ - map_.begin())].first = reference_->first;
    }

    void check_violation(std::optional<std::string> const& violation, pairs::iterator repeated)
    {
        RC_ASSERT(violation.has_value() == (repeated != list_.end()));
        if (violation)
            RC_ASSERT(violation->find("[" + to_string(repeated->first) + "] is a duplicate key")
                      != std::string::npos);
    }

    std::mt19937 random_{codec_pick(0U, 1U << 31)};
    bool collides_ = codec_pick(0, 3) == 0;
    bool repeats_ = codec_pick(0, 3) == 0;
    bool exposes_ = codec_pick(0, 3) == 0;
    std::vector<value> others_;
    value_map map_;
    pairs list_;
    std::int32_t serial_ = 0;
    value_map::entry* reference_ = nullptr;
    value_map::entry const* first_at_reference_ = nullptr;
    std::size_t room_ = 0;
};

TEST(LargeMaps, BehaveLikeAListOfPairs)
{
    codec_for_all([](shares& met) {
        trial t;
        for (auto steps = codec_pick(0, 400); steps != 0; --steps) t.step();
        t.check_all(met);
    });
}

}  // namespace
}  // namespace sluice::prop::large_maps_test
