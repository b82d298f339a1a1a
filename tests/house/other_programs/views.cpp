// Uses only what is independent of the standard library's layout, so it works with every option.
#include <sluice/audit/checker.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/codec/message_writer.hpp>
#include <sluice/engine/connection.hpp>

int main()
{
    constexpr std::array<unsigned char, 7> encoded{0x00, 0x53, 0x77, 0xa1, 0x02, 'h', 'i'};
    sluice::message_view view;
    if (decode(std::as_bytes(std::span{encoded}), view))
        return 1;
    sluice::header header;
    header.set_ttl(std::chrono::seconds{1});
    sluice::value const number{5};
    return view.body == sluice::body_kind::value && sluice::result<int>{0}.value() == 0
                   && *number.get_if<int>() == 5
               ? 0
               : 1;
}
