// Bodies as text, messages as JSON lines.
#include "tools/messages/message_output.hpp"

#include "tools/json/dump_writer.hpp"

#include <utility>

namespace sluice::tools {

std::string body_for_people(message const& m)
{
    if (auto text = m.body_text())
        return *std::move(text);
    if (auto octets = m.body_bytes())
        return to_string(value{*std::move(octets)});
    if (auto const* const v = m.body_value())
        return to_string(*v);
    if (auto const* const sequence = std::get_if<sequence_body>(&m.body)) {
        std::string out;
        for (auto const& list : sequence->sections) {
            if (!out.empty())
                out += ' ';
            out += to_string(value{list});
        }
        return out;
    }
    return {};
}

void write_line(client::delivery const& d, output_format format, text_sink const& out)
{
    if (format == output_format::none)
        return;
    auto const m = d.message();
    if (format == output_format::text)
        return out(body_for_people(m) += '\n');
    json_object o;
    o.add("delivery_tag", base64(d.tag()));
    if (d.settled())
        o.add("settled", true);
    if (d.message_format() != 0)
        o.add("message_format", std::uint64_t{d.message_format()});
    o.write_to(out);
    out(dump_line(m, std::move(o)) += '\n');
}

}  // namespace sluice::tools
