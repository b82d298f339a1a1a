// Access to the C library's version of a function that this program replaces.
#pragma once

#include <dlfcn.h>

namespace sluice::test::schedules {

template <class Function>
Function* next_function(char const* name) noexcept
{
    return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

}  // namespace sluice::test::schedules
