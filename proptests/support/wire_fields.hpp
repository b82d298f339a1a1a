// Counts the forms in which the optional fields of a link's frames have crossed the wire. A
// generator can intend a case and never produce it; these counts show what the engine really met.
#pragma once

#include "shares.hpp"

#include <sluice/codec/fields.hpp>

#include <algorithm>
#include <bitset>
#include <span>

namespace sluice::prop {

class wire_fields {
public:
    template <class Performative>
    void count(Performative const& frame)
    {
        for_each_form(frame, [&](std::size_t at, auto const&, char const*, bool has_it) {
            if (has_it)
                seen_.set(first_of<Performative> + at);
        });
    }

    /// Counts this case in `met` for each form, such as "transfer.state absent", that is not in
    /// `exempt`.
    void report(shares& met, std::span<std::string_view const> exempt) const
    {
        static auto const all = names<attach, flow, transfer, disposition, detach>();
        for (auto const& [at, name] : all)
            if (std::ranges::find(exempt, name) == exempt.end())
                met.met(name, seen_[at]);
    }

private:
    static constexpr std::size_t forms_max = 32;  // of one performative
    template <class Performative>
    static constexpr std::size_t first_of =
        (composite_traits<Performative>::descriptor - 0x12) * forms_max;  // from attach

    /// Calls `form(name, has_it)` for each form of a field. A mandatory number has none.
    template <class Field>
    static void forms_of(Field const& value, auto const& form)
    {
        if constexpr (std::is_same_v<Field, bool> || std::is_same_v<Field, std::optional<bool>>) {
            form("true", value == true);
            form("false", value == false);
        }
        if constexpr (requires { value.has_value(); }) {
            form("present", value.has_value());
            form("absent", !value.has_value());
        } else if constexpr (std::is_same_v<Field, raw_value>) {
            form("present", !value.empty());
            form("absent", value.empty());
        } else if constexpr (std::is_same_v<Field, symbols>) {
            form("present", value.size() != 0);
            form("absent", value.size() == 0);
        } else if constexpr (std::is_same_v<Field, role>) {
            form("sender", value == role::sender);
            form("receiver", value == role::receiver);
        } else if constexpr (std::is_same_v<Field, receiver_settle_mode>) {
            form("first", value == receiver_settle_mode::first);
            form("second", value == receiver_settle_mode::second);
        } else if constexpr (std::is_same_v<Field, sender_settle_mode>) {
            form("unsettled", value == sender_settle_mode::unsettled);
            form("settled", value == sender_settle_mode::settled);
            form("mixed", value == sender_settle_mode::mixed);
        }
    }

    template <class Performative>
    static void for_each_form(Performative const& frame, auto const& visit)
    {
        std::size_t at = 0;
        auto const of_field = [&](auto const& field) {
            forms_of(frame.*field.member,
                     [&](char const* form, bool has_it) { visit(at++, field.name, form, has_it); });
        };
        std::apply([&](auto const&... field) { (of_field(field), ...); },
                   composite_traits<Performative>::fields);
    }

    template <class... Performative>
    static std::map<std::size_t, std::string> names()
    {
        std::map<std::size_t, std::string> all;
        (for_each_form(Performative{},
                       [&](std::size_t at, std::string_view field, char const* form, bool) {
                           all[first_of<Performative> + at] =
                               std::string{composite_traits<Performative>::short_name} + "."
                               + std::string{field} + " " + form;
                       }),
         ...);
        return all;
    }

    std::bitset<5 * forms_max> seen_;
};

}  // namespace sluice::prop
