// The type of an option that turns a feature on and holds its settings.
#pragma once

#include <concepts>
#include <optional>
#include <type_traits>
#include <utility>

namespace sluice::client {

/// A std::optional for which `{}` means "on, with the default settings", as in `{.reconnect = {}}`.
/// std::nullopt and reset() turn the feature off.
template <class Options>
class optional_options : public std::optional<Options> {
public:
    using std::optional<Options>::optional;

    optional_options() : std::optional<Options>{std::in_place} {}

    template <class Optional>
        requires std::same_as<std::remove_cvref_t<Optional>, std::optional<Options>>
    optional_options(Optional&& other)  // NOLINT(google-explicit-constructor): as a copy
        : std::optional<Options>{std::forward<Optional>(other)}
    {
    }

    /// For `options.reconnect = {.max_attempts = 3}`. As a template, it leaves `= {}` unambiguous.
    template <std::same_as<Options> Settings = Options>
    optional_options& operator=(Settings&& settings)
    {
        std::optional<Options>::operator=(std::forward<Settings>(settings));
        return *this;
    }
};

}  // namespace sluice::client
