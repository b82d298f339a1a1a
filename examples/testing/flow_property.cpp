// A RapidCheck property of the engine: every flow frame has the exact next-outgoing-id.
#include <sluice/codec/codec.hpp>
#include <sluice/codec/frame.hpp>
#include <sluice/engine/connection.hpp>

#include <rapidcheck.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace engine = sluice::engine;

namespace {

void check(std::error_code failed)
{
    if (failed)
        throw std::system_error{failed};
}

engine::link_options link_named(std::string name)
{
    return {.name = std::move(name),
            .source = sluice::encoded(sluice::source{}),
            .target = sluice::encoded(sluice::target{})};
}

/// A client with a sender and a receiver on one session, and a server that accepts everything.
class connected_engines {
public:
    explicit connected_engines(sluice::transfer_id first)
    {
        check(client_.open());
        auto& session = *client_.begin({.next_outgoing_id = first}).value();
        sender_ = session.attach_sender(link_named("out")).value();
        receiver_ = session.attach_receiver(link_named("in")).value();
        while (client_.wants_write() || server_.wants_write()) exchange(buffer_.size());
    }

    void send(std::size_t size)
    {
        auto const part = sluice::bytes_view{payload_}.first(size);
        sender_->send(engine::payload{part}).value();
    }

    void grant_credit() { receiver_->add_credit(1); }

    /// Passes up to `room` bytes to the server, and its answer back. Returns the client's frames.
    sluice::bytes_view exchange(std::size_t room)
    {
        constexpr engine::time_point now{};
        sluice::bytes_view const written{buffer_.data(),
                                         client_.write({buffer_.data(), room}, now)};
        server_.receive(written, now);  // It takes all, because so few events wait.
        for (engine::event e; server_.poll_event(e);) serve(e);
        client_.receive({answer_.data(), server_.write(answer_, now)}, now);
        for (engine::event e; client_.poll_event(e);) check(e.code);
        return written;
    }

private:
    void serve(engine::event const& e)
    {
        check(e.code);
        if (e.kind == engine::event_kind::connection_requested) {
            check(server_.open());
        } else if (e.kind == engine::event_kind::session_requested) {
            check(e.session->begin({}));
        } else if (e.kind == engine::event_kind::link_requested) {
            auto options = link_named(std::string{e.link->name()});
            options.credit_window = 10;
            check(e.link->attach(std::move(options)));
        } else if (e.kind == engine::event_kind::delivery) {
            check(e.incoming->link().settle(*e.incoming));
        }
    }

    sluice::bytes payload_ = sluice::bytes(2'000);
    sluice::bytes buffer_ = sluice::bytes(65'536);
    sluice::bytes answer_ = sluice::bytes(65'536);
    engine::connection client_{{.container_id = "flow_property"}};
    engine::connection server_{{.listener = true, .max_frame_size = 512}};
    engine::sender* sender_ = nullptr;
    engine::receiver* receiver_ = nullptr;
};

// [property]
void flows_count_every_transfer(std::uint32_t first_id, std::vector<std::uint16_t> const& sizes)
{
    sluice::transfer_id due{first_id};
    connected_engines engines{due};
    for (auto const size : sizes) {
        engines.send(1 + size % 2'000U);  // up to five frames
        engines.grant_credit();
        auto frames = engines.exchange(*rc::gen::inRange<std::size_t>(512, 2'048));
        while (!frames.empty()) {
            auto const header = sluice::read_frame_header(frames.data());
            auto body = frames.first(header.size).subspan(std::size_t{4} * header.data_offset);
            frames = frames.subspan(header.size);
            if (sluice::transfer transfer; !sluice::decode(body, transfer))
                ++due;
            else if (sluice::flow flow; !sluice::decode(body, flow))
                RC_ASSERT(flow.next_outgoing_id == due);
        }
    }
}
// [property]

}  // namespace

int main() { return rc::check(&flows_count_every_transfer) ? 0 : 1; }
