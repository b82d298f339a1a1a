// A RapidCheck property of the engine: every flow frame has the exact next-outgoing-id.
#include <sluice/codec/frame.hpp>
#include <sluice/test/engine_pair.hpp>

#include <rapidcheck.h>

#include <cstdint>
#include <vector>

namespace {

// [property]
void flows_count_every_transfer(std::uint32_t first_id, std::vector<std::uint16_t> const& sizes)
{
    sluice::bytes const body(2'000);  // up to five frames
    sluice::transfer_id due{first_id};
    sluice::test::engine_pair engines{{}, {.max_frame_size = 512}};
    engines.server_link_options.credit_window = 1'000;
    auto& session = engines.open_session({.next_outgoing_id = due});
    auto& sender = engines.open_sender(session, {.name = "out"});
    auto& receiver = engines.open_receiver(session, {.name = "in"});

    engines.on_client_bytes = [&](sluice::bytes_view frames) {
        while (!frames.empty()) {
            auto const header = sluice::read_frame_header(frames.data());
            auto frame = frames.first(header.size).subspan(std::size_t{4} * header.data_offset);
            frames = frames.subspan(header.size);
            if (sluice::transfer transfer; !sluice::decode(frame, transfer))
                ++due;
            else if (sluice::flow flow; !sluice::decode(frame, flow))
                RC_ASSERT(flow.next_outgoing_id == due);
        }
    };
    for (auto const size : sizes) {
        auto const part = sluice::bytes_view{body}.first(1 + size % body.size());
        sender.send(sluice::engine::payload{part}).value();
        receiver.add_credit(1);
        engines.step(*rc::gen::inRange<std::size_t>(512, 2'048));
    }
    engines.run();
    RC_ASSERT(due.value() - first_id >= sizes.size());
}
// [property]

}  // namespace

int main() { return rc::check(&flows_count_every_transfer) ? 0 : 1; }
