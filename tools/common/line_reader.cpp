// Reading lines.
#include "tools/common/line_reader.hpp"

#include "tools/platform/platform.hpp"

#include <algorithm>
#include <cerrno>
#include <stdexcept>
#include <system_error>

namespace sluice::tools {

bool line_reader::take(std::string& line)
{
    searched_ = std::min(buffer_.find('\n', searched_), buffer_.size());
    if (searched_ - at_ > options_.line_max)
        throw std::runtime_error{"a line of the input is longer than "
                                 + std::to_string(options_.line_max) + " bytes"};
    auto const complete = searched_ != buffer_.size();
    if (!complete && !end_)
        return false;
    auto text = std::string_view{buffer_}.substr(at_, searched_ - at_);
    // On any line, because files get concatenated.
    if (!options_.raw && text.starts_with("\xef\xbb\xbf"))
        text.remove_prefix(3);
    if (!options_.raw && text.ends_with('\r'))
        text.remove_suffix(1);
    line = text;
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
        throw std::system_error{errno, std::generic_category(), "cannot read standard input"};
    part.resize(static_cast<std::size_t>(got));
    end_ = part.empty();
    if (options_.raw)
        buffer_ += part;
    else
        decoder_.decode(part, buffer_);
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
