// Text input converted to UTF-8 while it arrives.
#pragma once

#include <string>
#include <string_view>

namespace sluice::tools {

/// Converts UTF-16 and UTF-32 that start with a byte order mark, including the mark. Other input
/// passes through unchanged. Not thread-safe.
class text_decoder {
public:
    /// Appends the next part of the input to `out`. An empty part marks the end.
    /// @throws std::runtime_error that names the encoding if the input is not valid in it
    void decode(std::string_view part, std::string& out);

private:
    bool detect(bool at_end);

    std::string pending_;
    bool detected_ = false;
    std::string_view encoding_;  // empty: no conversion
};

}  // namespace sluice::tools
