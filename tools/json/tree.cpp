// A handler for the event parser of Boost.JSON.
#include "tools/json/tree.hpp"

#include "tools/json/scalar_text.hpp"
#include "tools/json/text.hpp"

#include <boost/json/basic_parser_impl.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace sluice::tools {

/// Outside the unnamed namespace because json_parser::state has a member of this type.
class json_builder {
public:
    using code = boost::system::error_code;
    using chars = boost::json::string_view;
    using kind = json_tree::kind;
    static constexpr std::size_t max_object_size = SIZE_MAX;
    static constexpr std::size_t max_array_size = SIZE_MAX;
    static constexpr std::size_t max_key_size = SIZE_MAX;
    static constexpr std::size_t max_string_size = SIZE_MAX;

    explicit json_builder(bool discard) : discard_{discard} {}
    json_tree take() { return std::move(root_); }

    bool on_document_begin(code&) { return true; }
    bool on_document_end(code&) { return true; }
    bool on_comment_part(chars, code&) { return true; }
    bool on_comment(chars, code&) { return true; }
    bool on_object_begin(code&) { return open(kind::object); }
    bool on_object_end(std::size_t, code&) { return close(); }
    bool on_array_begin(code&) { return open(kind::array); }
    bool on_array_end(std::size_t, code&) { return close(); }
    bool on_key_part(chars s, std::size_t, code&) { return extend(next_.key, s); }
    bool on_key(chars s, std::size_t, code&) { return extend(next_.key, s); }
    bool on_string_part(chars s, std::size_t, code&) { return extend(next_.text, s); }
    bool on_string(chars s, std::size_t, code&) { return leaf(kind::string, s); }
    bool on_number_part(chars s, code&) { return extend(next_.text, s); }
    bool on_int64(std::int64_t, chars s, code&) { return leaf(kind::number, s); }
    bool on_uint64(std::uint64_t, chars s, code&) { return leaf(kind::number, s); }
    bool on_double(double, chars s, code&) { return leaf(kind::number, s); }
    bool on_bool(bool b, code&) { return leaf(kind::boolean, b ? "true" : "false"); }
    bool on_null(code&) { return leaf(kind::null, "null"); }

private:
    bool extend(std::string& to, chars s) const
    {
        if (!discard_)
            to.append(s.data(), s.size());
        return true;
    }
    bool open(kind is)
    {
        next_.is = is;
        open_.push_back(std::exchange(next_, {}));
        return true;
    }
    bool close()
    {
        auto done = std::move(open_.back());
        open_.pop_back();
        if (open_.empty())
            root_ = std::move(done);
        else if (!discard_)
            open_.back().items.push_back(std::move(done));
        return true;
    }
    bool leaf(kind is, chars s) { return extend(next_.text, s) && open(is) && close(); }

    bool discard_;
    json_tree next_;
    json_tree root_;
    std::vector<json_tree> open_;
};

namespace {

json_tree const absent_json;

boost::json::parse_options with_depth(std::size_t depth)
{
    boost::json::parse_options options;
    options.max_depth = depth;
    return options;
}

}  // namespace

json_tree const& json_tree::member(std::string_view name) const noexcept
{
    auto const found = std::ranges::find(items, name, &json_tree::key);
    return found == items.end() ? absent_json : *found;
}

json_tree const& json_tree::item(std::size_t index) const noexcept
{
    return index < items.size() ? items[index] : absent_json;
}

std::string json_tree::serialize() const
{
    std::string out;
    if (is == kind::object) {
        json_object members;
        for (auto const& m : items) members.add_json(m.key, m.serialize());
        return members.text();
    }
    if (is == kind::array) {
        for (auto const& element : items) (out += out.empty() ? "" : ",") += element.serialize();
        return fmt::format("[{}]", out);
    }
    if (is != kind::string)
        return text;
    append_json(out, std::string_view{text});
    return out;
}

void json_tree::normalize()
{
    if (is == kind::number)
        if (auto const parsed = number<double>(text))
            text = fmt::format("{}", *parsed);
    for (auto& child : items) child.normalize();
    if (is == kind::object)
        std::ranges::sort(items, {}, &json_tree::key);
}

struct json_parser::state {
    boost::json::basic_parser<json_builder> parser{with_depth(nesting_max), false};
};

json_parser::json_parser() : state_{std::make_unique<state>()} {}
json_parser::~json_parser() = default;

std::optional<json_tree> json_parser::add_line(std::string_view line)
{
    auto& parser = state_->parser;
    boost::system::error_code code;
    auto const used = parser.write_some(true, line.data(), line.size(), code);
    if (!code && !parser.done())
        parser.write_some(true, "\n", 1, code);
    if (code || used != line.size())
        throw std::invalid_argument{fmt::format("invalid JSON at column {} ('{}'): {}", used + 1,
                                                line.substr(used, 16),
                                                !is_utf8(line) ? "the text is not UTF-8"
                                                : code         ? code.message()
                                                               : "extra text after the value")};
    if (!parser.done())
        return std::nullopt;
    parser.reset();
    return parser.handler().take();
}

bool is_embeddable_json(std::string_view text)
{
    boost::json::basic_parser<json_builder> parser{with_depth(json_parser::nesting_max - 1), true};
    boost::system::error_code code;
    return parser.write_some(false, text.data(), text.size(), code) == text.size() && !code;
}

}  // namespace sluice::tools
