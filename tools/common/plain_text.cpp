// Leaves the number of a code out, and names options instead of the library's functions.
#include "tools/common/plain_text.hpp"

#include "tools/common/broker_advice.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/json/scalar_text.hpp"

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cctype>
#include <new>
#include <string_view>
#include <system_error>

namespace sluice::tools {
namespace {

/// "std:sluice:41", "system:24", "asio.ssl:1", and the same with " at FILE:LINE" behind.
bool is_code(std::string_view text)
{
    text = text.substr(0, text.find(" at "));
    auto const colon = text.rfind(':');
    if (colon == text.npos)
        return false;
    auto const name = text.substr(0, colon);
    return !name.empty() && std::isalpha(static_cast<unsigned char>(name.front())) != 0
           && std::ranges::count(name, ':') <= 1 && !name.contains(' ')
           && number<std::int64_t>(text.substr(colon + 1));
}

bool is_of_files(std::exception const& e)
{
    auto const is = [](std::error_code const& code) {
        return code == std::errc::too_many_files_open
               || code == std::errc::too_many_files_open_in_system;
    };
    if (auto const* const b = dynamic_cast<boost::system::system_error const*>(&e))
        return is(b->code());
    auto const* const s = dynamic_cast<std::system_error const*>(&e);
    return s && is(s->code());
}

}  // namespace

std::string plain_text(std::exception const& e)
{
    if (dynamic_cast<std::bad_alloc const*>(&e) != nullptr)
        return "out of memory; raise the memory limit, or stream large bodies with send --file and "
               "recv --output-file";
    std::string text = e.what();
    if (text.ends_with(']'))
        if (auto const begin = text.rfind(" [");
            begin != text.npos
            && is_code(std::string_view{text}.substr(begin + 2, text.size() - begin - 3)))
            text.resize(begin);
    using client::detail::topic_calls;
    if (auto const at = text.find(topic_calls); at != text.npos)
        text.replace(at, topic_calls.size(), "--capability topic");
    if (is_of_files(e))
        text = "too many open files: raise the limit (`ulimit -n N`), or use fewer connections ("
               + text + ")";
    return safe_text(text);
}

}  // namespace sluice::tools
