#include <sluice/client/any_duration.hpp>
#include <sluice/error.hpp>
#include <sluice/net/error.hpp>

namespace sluice::client::detail {

void throw_duration_is_nan()
{
    net::throw_error(make_error_code(sluice::error::invalid_argument),
                     "the timeout is not a number (NaN)");
}

}  // namespace sluice::client::detail
