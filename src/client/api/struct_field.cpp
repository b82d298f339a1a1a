// The text of an error in a struct's field.
#include <sluice/client/detail/struct_field.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/net/error.hpp>

#include <format>
#include <string>

namespace sluice::detail::structs {
namespace {

constexpr std::size_t shown_key_max = 64;
constexpr std::size_t shown_path_max = 512;

std::string path_text(field_path const& at)
{
    if (!at.parent)
        return {};
    auto out = path_text(*at.parent);
    if (!at.name.data())
        return out += std::format("[{}]", at.index);
    if (at.parent->parent)
        out += '.';
    return out += at.name.empty() ? "\"\"" : printable(at.name, shown_key_max);
}

}  // namespace

void fail(error code, field_path const& at, std::string_view what)
{
    auto const where = at.parent ? printable(path_text(at), shown_path_max) : "the body";
    net::throw_error(make_error_code(code), where + ": " + printable(what));
}

}  // namespace sluice::detail::structs
