// Reads JSON line by line, and writes it back.
#include "tools/json/tree.hpp"

#include "tools/json/scalar_text.hpp"
#include "tools/json/text.hpp"

#include <algorithm>
#include <format>
#include <stdexcept>

namespace sluice::tools {

std::string serialize(json_tree const& tree)
{
    std::string out;
    if (tree.is == json_tree::kind::object) {
        json_object members;
        for (auto const& m : tree.items) members.add_json(m.key, serialize(m));
        return members.text();
    }
    if (tree.is == json_tree::kind::array) {
        for (auto const& element : tree.items)
            (out += out.empty() ? "" : ",") += serialize(element);
        return std::format("[{}]", out);
    }
    if (tree.is != json_tree::kind::string)
        return tree.text;
    append_json(out, std::string_view{tree.text});
    return out;
}

void normalize(json_tree& tree)
{
    if (tree.is == json_tree::kind::number)
        if (auto const parsed = number<double>(tree.text))
            tree.text = std::format("{}", *parsed);
    for (auto& child : tree.items) normalize(child);
    if (tree.is == json_tree::kind::object)
        std::ranges::sort(tree.items, {}, &json_tree::key);
}

std::optional<json_tree> json_parser::add_line(std::string_view line)
{
    boost::system::error_code code;
    auto const used = reader_.write(line, true, code);
    auto value = code ? std::nullopt : reader_.take();
    if (!code && !value)
        reader_.write("\n", true, code);
    if (code || used != line.size())
        throw std::invalid_argument{std::format("invalid JSON at column {} ('{}'): {}", used + 1,
                                                line.substr(used, 16),
                                                !is_utf8(line) ? "the text is not UTF-8"
                                                : code         ? code.message()
                                                               : "extra text after the value")};
    return value ? std::move(value) : reader_.take();
}

bool embeddable_json_check::write(std::string_view part, bool more)
{
    boost::system::error_code code;
    is_valid_ = is_valid_ && reader_.write(part, more, code) == part.size() && !code;
    return is_valid_;
}

bool is_embeddable_json(std::string_view text)
{
    embeddable_json_check check;
    check.add(text);
    return check.finish();
}

}  // namespace sluice::tools
