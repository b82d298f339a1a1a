// Compares the compiler options of the program with those of the library.
#pragma once

#include <sluice/client/detail/build_options.hpp>

#include <string>

namespace sluice::client::detail {

inline bool differs_in_program(std::size_t option)
{
    return (build_options_seen.at(option) & ~build_options.at(option).bit()) != 0;
}

/// The error to log before the first use of Asio, which may already crash. Empty if all options
/// fit.
inline std::string build_mismatch()
{
    std::string names;
    for (std::size_t i = 0; i < build_options.size(); ++i)
        if (differs_in_program(i))
            names.append(names.empty() ? "" : ", ").append(build_options.at(i).name);
    if (names.empty())
        return {};
    return "this program and the Sluice library were compiled with different settings of " + names
           + ", so it can crash or hang; compile both with the same settings";
}

}  // namespace sluice::client::detail
