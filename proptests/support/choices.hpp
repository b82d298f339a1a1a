// Turns one generated number into the arguments of a step, and writes them into the transcript.
#pragma once

#include "transcript.hpp"

#include <cstdint>
#include <initializer_list>
#include <type_traits>

namespace sluice::prop {

/// Each choice takes a digit of its own from the number, so no two are tied to each other. As the
/// number shrinks to 0, each choice becomes its first alternative.
class choices {
public:
    explicit choices(std::uint64_t digits) : digits_{digits} {}

    /// Not shown, so the caller shows what follows from it. @pre end > 0
    unsigned below(std::size_t end)
    {
        auto const digit = digits_ % end;
        digits_ /= end;
        return static_cast<unsigned>(digit);
    }
    bool one_in(unsigned cases) { return below(cases) == cases - 1; }

    /// From `least` to `most`, both included.
    unsigned number(char const* name, unsigned least, unsigned most)
    {
        return shown(name, least + below(std::size_t{most} - least + 1));
    }
    template <class T>
    T one_of(char const* name, std::initializer_list<T> values)
    {
        return shown(name, values.begin()[below(values.size())]);
    }
    /// True in one of `cases`, and shown only then.
    bool flag(char const* name, unsigned cases = 2)
    {
        auto const is_set = one_in(cases);
        if (is_set)
            transcript::detail(name);
        return is_set;
    }

    template <class T>
    static T shown(char const* name, T value)
    {
        transcript::detail(name, '=', value);
        return value;
    }

private:
    std::uint64_t digits_;
};

}  // namespace sluice::prop
