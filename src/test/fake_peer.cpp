// The scripted end of a connection in memory.
#include "codec/wording.hpp"
#include "test/memory_pipe.hpp"

#include <sluice/test/fake_peer.hpp>

#include <deque>
#include <utility>

namespace sluice::test {

namespace {

using detail::pipe_pair;

/// Connections that have come and are not taken yet.
class raw_listener {
public:
    void put(pipe_pair p)
    {
        std::lock_guard const lock{mutex_};
        waiting_.push_back(std::move(p));
        changed_.notify_all();
    }
    std::optional<pipe_pair> take(std::chrono::milliseconds patience)
    {
        std::unique_lock lock{mutex_};
        if (!changed_.wait_for(lock, patience, [this] { return !waiting_.empty(); }))
            return std::nullopt;
        auto p = std::move(waiting_.front());
        waiting_.pop_front();
        return p;
    }

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::deque<pipe_pair> waiting_;
};

class memory_transport final : public detail::peer_transport {
public:
    memory_transport(std::shared_ptr<detail::memory_hub> hub, std::chrono::milliseconds patience)
        : hub_{std::move(hub)},
          patience_{patience},
          port_{hub_->listen(0, [weak = std::weak_ptr{listener_}](pipe_pair p) {
              if (auto const live = weak.lock())
                  live->put(std::move(p));
          })}
    {
    }
    ~memory_transport() override
    {
        hub_->forget(port_);
        close();
    }

    std::uint16_t port() const noexcept override { return port_; }
    void accept() override
    {
        use(listener_->take(patience_), "nobody has connected to the peer in time");
    }
    void connect_to(std::uint16_t port) override
    {
        use(hub_->connect(port),
            "nobody listens at port " + std::to_string(port) + " of this memory_network");
    }

    void write(bytes_view data) override
    {
        auto& out = *connected().out;
        auto const until = std::chrono::steady_clock::now() + patience_;
        while (!data.empty()) {
            net::error_code ec;
            data = data.subspan(out.write_some(data.data(), data.size(), ec));
            if (ec && ec != boost::asio::error::would_block)
                throw std::runtime_error{"the other side has closed the connection"};
            if (std::chrono::steady_clock::now() > until)
                throw std::runtime_error{"the other side does not read"};
        }
    }

    std::size_t read_some(std::span<std::byte> into) override
    {
        auto const n = connected().in->read_within(into.data(), into.size(), patience_);
        if (!n)
            throw std::runtime_error{"the other side says nothing"};
        if (*n == 0)
            throw std::runtime_error{"the other side has closed the connection"};
        return *n;
    }

    bool at_end() override
    {
        std::byte one{};
        return !pipes_ || pipes_->in->read_within(&one, 1, patience_) == std::size_t{0};
    }

    void close() override
    {
        if (auto const pipes = std::exchange(pipes_, std::nullopt)) {
            pipes->out->end_writing();
            pipes->in->end_reading();
        }
    }

private:
    void use(std::optional<pipe_pair> pipes, std::string const& otherwise)
    {
        if (!pipes)
            throw std::runtime_error{otherwise};
        close();
        pipes_ = std::move(pipes);
    }

    pipe_pair const& connected() const
    {
        if (!pipes_)
            throw std::runtime_error{"the peer has no connection: accept() or connect_to() first"};
        return *pipes_;
    }

    std::shared_ptr<detail::memory_hub> hub_;
    std::chrono::milliseconds patience_;
    std::shared_ptr<raw_listener> listener_ = std::make_shared<raw_listener>();
    std::uint16_t port_;
    std::optional<pipe_pair> pipes_;
};

/// Follows the session on channel 0 through the whole frames at the start of `frames`. [2.5.6]
std::uint32_t next_outgoing_id_after(bytes_view frames, std::uint32_t id)
{
    while (frames.size() >= frame_header_size) {
        auto const header = read_frame_header(frames.data());
        if (header.size < frame_header_size || header.size > frames.size())
            break;
        auto body = frames.first(header.size).subspan(frame_header_size);
        frames = frames.subspan(header.size);
        if (header.channel != 0 || body.empty())
            continue;
        if (peek_descriptor(body) == composite_traits<transfer>::descriptor)
            ++id;
        else if (begin b; !decode(body, b))
            id = b.next_outgoing_id.value();
    }
    return id;
}

}  // namespace

fake_peer::fake_peer(memory_network const& on, client::any_duration patience)
    : fake_peer{std::make_unique<memory_transport>(on.hub_, net::at_most_never(patience))}
{
}

fake_peer::fake_peer(std::unique_ptr<detail::peer_transport> transport)
    : transport_{std::move(transport)}
{
}

fake_peer::~fake_peer() = default;

std::uint16_t fake_peer::port() const noexcept { return transport_->port(); }

std::string fake_peer::url(std::string const& query) const
{
    return "amqp://memory:" + std::to_string(port()) + query;
}

void fake_peer::accept()
{
    transport_->accept();
    sent_ = 0;
}

void fake_peer::connect_to(std::uint16_t port)
{
    transport_->connect_to(port);
    sent_ = 0;
}

void fake_peer::send_octets(bytes_view octets)
{
    transport_->write(octets);
    sent_ = next_outgoing_id_after(octets, sent_);
}

void fake_peer::expect_header(protocol_id id)
{
    auto const got = read(8);
    if (!same_bytes(got, protocol_header(id)))
        throw std::runtime_error{"another protocol header came than was expected"};
}

bytes fake_peer::read(std::size_t size)
{
    bytes out(size);
    for (std::span left{out}; !left.empty();) left = left.subspan(transport_->read_some(left));
    return out;
}

peer_frame fake_peer::next()
{
    while (true) {
        auto const head = read(frame_header_size);
        peer_frame f{.header = read_frame_header(head.data()), .octets = {}};
        if (f.header.size < frame_header_size)
            throw std::runtime_error{"a frame smaller than its header came"};
        f.octets = read(f.header.size - frame_header_size);
        if (!f.octets.empty())
            return f;
    }
}

void fake_peer::throw_unexpected(std::uint64_t expected, peer_frame const& got)
{
    throw std::runtime_error{"expected descriptor " + std::to_string(expected) + ", got "
                             + std::to_string(got.descriptor()) + ": "
                             + frame_name(got.descriptor()) + " instead of "
                             + frame_name(expected)};
}

// ---- usual conversations

void fake_peer::open_connection(open const& ours)
{
    accept();
    expect_header(protocol_id::amqp);
    send_header(protocol_id::amqp);
    expect<sluice::open>();
    send(ours);
}

received_frame<begin> fake_peer::begin_session(std::uint32_t window, std::uint32_t next_outgoing_id)
{
    auto theirs = expect<begin>();
    auto const channel = theirs.frame.header.channel;
    send(begin{.remote_channel = channel,
               .next_outgoing_id = transfer_id{next_outgoing_id},
               .incoming_window = window,
               .outgoing_window = window},
         channel);
    return theirs;
}

received_frame<attach> fake_peer::attach_link()
{
    auto theirs = skip_to<attach>();
    attach ours = theirs.value;
    ours.role = theirs->role == role::sender ? role::receiver : role::sender;
    if (ours.role == role::sender)
        ours.initial_delivery_count = sequence_number{0};
    send(ours, theirs.frame.header.channel);
    return theirs;
}

void fake_peer::grant(std::uint32_t credit, std::uint32_t next_incoming_id, handle h,
                      std::uint32_t window, std::uint32_t delivery_count)
{
    send(flow{.next_incoming_id = transfer_id{next_incoming_id},
              .incoming_window = window,
              .next_outgoing_id = transfer_id{sent_},
              .outgoing_window = 2048,
              .handle = h,
              .delivery_count = sequence_number{delivery_count},
              .link_credit = credit});
}

void fake_peer::deliver(std::uint32_t id, bytes_view payload, bool settled, handle h, bool more)
{
    bytes tag;  // big-endian, without leading zeros
    for (int shift = 24; shift >= 0; shift -= 8)
        if (id >> shift != 0 || shift == 0)
            tag.push_back(static_cast<std::byte>(id >> shift));
    send(transfer{.handle = h,
                  .delivery_id = delivery_number{id},
                  .delivery_tag = bytes_view{tag},
                  .message_format = 0,
                  .settled = settled,
                  .more = more},
         0, payload);
}

void fake_peer::settle(std::uint32_t first, std::uint32_t last, bytes_view state)
{
    send(disposition{.role = role::receiver,
                     .first = delivery_number{first},
                     .last = delivery_number{last},
                     .settled = true,
                     .state = {state}});
}

void fake_peer::shut() { transport_->close(); }

bool fake_peer::at_end() { return transport_->at_end(); }

}  // namespace sluice::test
