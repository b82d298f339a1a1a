// A handler for Boost.JSON's event parser.
#include "client/api/json_tree.hpp"

#include <boost/json/basic_parser_impl.hpp>

#include <algorithm>
#include <utility>

namespace sluice::client::detail {

/// Outside the unnamed namespace because json_reader::state has a member of this type.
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

boost::json::parse_options parse_options_of(json_options const& options)
{
    boost::json::parse_options out;
    out.max_depth = options.depth_max;
    out.allow_comments = options.relaxed;
    out.allow_trailing_commas = options.relaxed;
    return out;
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

struct json_reader::state : boost::json::basic_parser<json_builder> {
    using basic_parser::basic_parser;
};

json_reader::json_reader(json_options const& options)
    : state_{std::make_unique<state>(parse_options_of(options), options.discard)}
{
}

json_reader::~json_reader() = default;

std::size_t json_reader::write(std::string_view text, bool more, boost::system::error_code& code)
{
    return state_->write_some(more, text.data(), text.size(), code);
}

std::optional<json_tree> json_reader::take()
{
    if (!state_->done())
        return std::nullopt;
    state_->reset();
    return state_->handler().take();
}

}  // namespace sluice::client::detail
