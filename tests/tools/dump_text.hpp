// The JSON dump of a message as a string.
#pragma once

#include "tools/json/dump_writer.hpp"

#include <sluice/codec/message.hpp>

#include <string>

namespace sluice::test {

inline std::string dump_text(bytes_view encoded_message)
{
    std::string text;
    tools::text_sink const out = [&text](std::string_view part) { text += part; };
    tools::json_members line{out};
    add_dump(line, tools::checked_message{encoded_message});
    line.close();
    return text;
}

inline std::string dump_text(message const& m) { return dump_text(encoded(m)); }

}  // namespace sluice::test
