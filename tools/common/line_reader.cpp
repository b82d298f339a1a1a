// Reading lines.
#include "tools/common/line_reader.hpp"

#include "tools/platform/platform.hpp"

#include <algorithm>
#include <cerrno>
#include <format>
#include <stdexcept>
#include <system_error>

namespace sluice::tools {

void line_reader::refuse(std::uint64_t number, std::string_view why) const
{
    throw std::runtime_error{std::format("line {} {}{}", number, why, options_.remedy)};
}

bool line_reader::take(std::string& line)
{
    searched_ = std::min(buffer_.find('\n', searched_), buffer_.size());
    if (searched_ - at_ > options_.line_max)
        throw std::runtime_error{
            std::format("line {} is longer than {} bytes", number_, options_.line_max)};
    auto const complete = searched_ != buffer_.size();
    if (!complete && !end_)
        return false;
    auto text = std::string_view{buffer_}.substr(at_, searched_ - at_);
    if (!options_.raw) {
        text = net::detail::without_byte_order_mark(text);
        text.remove_suffix(text.ends_with('\r') ? 1 : 0);
        if (auto const why = options_.must_be_text ? net::detail::text_fault(text) : "";
            !why.empty())
            refuse(number_, why);
        if (options_.must_be_text && text.find('\r') != text.npos)
            refuse(number_, "has a carriage return inside, as if lines ended in CR alone; end "
                            "them with LF or CRLF");
    }
    line = text;
    ++number_;
    at_ = searched_ += complete ? 1 : 0;
    return complete || !line.empty();
}

void line_reader::read_more()
{
    std::string part(std::size_t{64} << 10, '\0');
    auto const got = platform::read_file(descriptor_, part.data(), part.size());
    if (got < 0 && errno == EINTR)
        return;
    if (got < 0)
        throw std::system_error{errno, std::generic_category(), "cannot read the input"};
    part.resize(static_cast<std::size_t>(got));
    end_ = part.empty();
    if (options_.raw) {
        buffer_ += part;
        return;
    }
    auto const before = buffer_.size();
    try {
        decoder_.decode(part, buffer_);
    } catch (std::runtime_error const& e) {
        throw std::runtime_error{std::format("{}{}", e.what(), options_.remedy)};
    }
    // Refused at once, because the lines before a NUL are misread too if the input is UTF-16.
    if (auto const nul = buffer_.find('\0', before); options_.must_be_text && nul != buffer_.npos) {
        auto const unread = std::string_view{buffer_}.substr(at_, nul + 1 - at_);
        refuse(number_ + static_cast<std::uint64_t>(std::ranges::count(unread, '\n')),
               net::detail::text_fault(unread));
    }
}

line_reader::result line_reader::next(std::string& line)
{
    while (!take(line)) {
        if (stop_->requested())
            return result::interrupted;
        if (end_)
            return result::end;
        buffer_.erase(0, at_);
        searched_ -= at_;
        at_ = 0;
        constexpr std::chrono::milliseconds patience{200};
        auto const ready = platform::wait_for_input(descriptor_, stop_->descriptor(), patience);
        if (stop_->requested())
            return result::interrupted;
        if (!ready)
            return result::nothing_yet;
        read_more();
    }
    return result::line;
}

}  // namespace sluice::tools
