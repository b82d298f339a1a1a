// In a test program with assertions, the client's ids begin just below 2^32 and its connections are
// audited, unless a test sets those options. The optimised tests keep the library's defaults.
#include "client/state/unset_options.hpp"

#ifndef NDEBUG
namespace sluice::test::harder_defaults {
namespace {

[[maybe_unused]] auto const chosen =
    client::detail::unset_options = {.first_id = 0xffff'ff00, .audits = true};

}  // namespace
}  // namespace sluice::test::harder_defaults
#endif
