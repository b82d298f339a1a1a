// Any bytes as a message and as JSON: as<T>() gives one of its errors, or a value that is written
// and read back unchanged.
#include "support/sample_structs.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>

namespace {

using namespace sluice;
using namespace sluice::test::samples;

void check(bool ok, char const* what)
{
    if (ok)
        return;
    std::fprintf(stderr, "struct_body: %s\n", what);
    std::abort();
}

template <class Call>
auto unless_refused(std::initializer_list<error> allowed, Call call)
    -> std::optional<decltype(call())>
try {
    return call();
} catch (boost::system::system_error const& e) {
    check(
        std::ranges::any_of(allowed, [&](error each) { return e.code() == make_error_code(each); }),
        e.what());
    check(printable(e.what(), std::string::npos) == e.what(), "an error with a control character");
    return std::nullopt;
}

/// Values are compared by their encoding, because NaN is not equal to itself.
template <class T, class Message>
void read_as(Message const& m)
{
    auto const read =
        unless_refused({error::field_missing, error::field_wrong_type, error::field_out_of_range,
                        error::body_malformed, error::nested_too_deep},
                       [&] { return detail::body_codec<T>::read(m); });  // as delivery::as()
    if (!read)
        return;
    unless_refused({error::invalid_argument}, [&] {
        auto const json = client::to_message(*read);
        check(client::to_message(json.template as<T>()) == json, "JSON is read as another value");
        return true;
    });
    unless_refused({error::invalid_argument}, [&] {
        using holder = std::map<std::string, T>;
        auto const map = client::as_map(holder{{"v", *read}});
        check(client::as_map(client::to_message(map).template as<holder>()).octets == map.octets,
              "a map is read as another value");
        return true;
    });
}

void read_as_each(auto const& m)
{
    read_as<everything>(m);
    read_as<std::vector<float>>(m);
    read_as<boost::json::value>(m);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(std::uint8_t const* data, std::size_t size)
{
    auto const input = std::as_bytes(std::span{data, size});
    if (message_view view; !decode(input, view))
        read_as_each(view);
    else
        read_as_each(message{input});
    return 0;
}
