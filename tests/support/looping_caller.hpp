// A generated program whose thread makes blocking calls fast enough to get its connection on loan,
// and then stops at a random step. Its last commands and all input must still move.
#pragma once

#include "support/certificates.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/node/node.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <optional>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace sluice::test {

class looping_caller {
public:
    /// Pushes get no loan. They are one kind of work for a second caller beside the holder.
    enum class form : std::uint8_t { receives, pushes, reads };
    struct timing {
        std::function<std::chrono::nanoseconds()> now;
        std::chrono::nanoseconds patience;  ///< for what follows the loop
    };

    looping_caller(std::uint64_t seed, form loop, timing time)
        : random_{seed}, form_{loop}, time_{std::move(time)}
    {
    }

    /// @throws std::exception for a fault
    /// @returns for how long the step after the loop has waited
    std::chrono::nanoseconds run()
    {
        connect();
        for (unsigned i = 0; i < (has_second_caller_ ? 2U : 1U); ++i)
            prepare(i == 0 ? form_ : static_cast<form>(random_() % 3));
        auto const probes = session_.open_receiver("probes");
        auto const answers = session_.open_sender("answers");
        std::vector<std::future<void>> threads;
        for (std::size_t i = ends_thread_ ? 0 : 1; i < lanes_.size(); ++i)
            threads.push_back(std::async(std::launch::async, [this, i] { loop(lanes_[i]); }));
        if (!ends_thread_)
            loop(lanes_[0]);
        for (auto& thread : threads) thread.get();

        auto const stopped_at = time_.now();
        // 0: nothing. A close seldom finds bytes that were read ahead, so reads get more closes.
        constexpr std::array steps{0, 1, 1, 1, 2, 3, 3, 3, 3};
        auto const next = steps.at(random_() % (form_ == form::reads ? steps.size() : 6));
        if (next == 1) {
            require(!broker_.put("probes", message{"probe"}), "the probe was refused");
            await([&] { return probes.counters().messages == 1; }, "input is stranded");
        } else if (next == 2) {
            auto const work = session_.begin_transaction();
            answers.send("done", work.posting()).or_throw();
            work.commit();
            require(time_.now() - stopped_at < time_.patience / 4,
                    "a call has waited for a review");
        } else if (next == 3) {
            for (auto const& l : lanes_) l.pipeline->flush().or_throw();
            connection_.close();
        }
        for (auto const& l : lanes_) await([&] { return has_moved(l); }, "a command is stranded");
        auto const waited = time_.now() - stopped_at;
        if (waited > time_.patience)
            throw std::runtime_error{"step " + std::to_string(next) + " after the loop took "
                                     + std::to_string(waited.count() / 1'000) + " microseconds"
                                     + (uses_tls_ ? " with TLS" : "")};
        for (auto& l : lanes_) finish(l, next == 3);
        connection_.close();
        return waited;
    }

private:
    static constexpr std::size_t part = 40'000;
    static constexpr unsigned left_over = 20;

    struct lane {
        form kind{};
        std::string queue{};
        unsigned steps = 0;
        client::receiver from{};
        client::sender to{};
        std::optional<client::send_pipeline> pipeline{};
        client::delivery streamed{};
        bytes body{};
        bytes read{};
    };

    static void require(bool holds, char const* otherwise)
    {
        if (!holds)
            throw std::runtime_error{otherwise};
    }
    void await(std::function<bool()> const& condition, char const* otherwise) const
    {
        auto const deadline = time_.now() + time_.patience;
        while (!condition()) {
            require(time_.now() < deadline, otherwise);
            std::this_thread::sleep_for(std::chrono::microseconds{100});
        }
    }
    node::node_options broker_options() const
    {
        auto const id = ca_.issue();
        node::node_options o;
        o.tls = {.cert_file = id.certificate, .key_file = id.key};
        return o;
    }
    /// With a small buffer, TLS holds input that the socket no longer shows.
    void connect()
    {
        client::connection_options o{.audit = client::audit_mode::off};
        if (random_() % 2 == 0)
            o.input_buffer_size = 6'000;
        if (uses_tls_)
            o.tls.ca_file = ca_.pem();
        auto const port = *broker_.listen("127.0.0.1", 0, {.tls = uses_tls_});
        connection_ = container_.connect(
            (uses_tls_ ? "amqps://127.0.0.1:" : "amqp://127.0.0.1:") + std::to_string(port), o);
        session_ = connection_.begin();
    }
    void prepare(form kind)
    {
        auto const steps = kind == form::receives ? 250 + random_() % 700 : 20 + random_() % 60;
        lane l{.kind = kind,
               .queue = "lane" + std::to_string(lanes_.size()),
               .steps = static_cast<unsigned>(steps)};
        l.to = session_.open_sender(l.queue);
        l.pipeline.emplace(l.to, client::pipeline_options{.messages_max = 8});
        client::receiver_options o;
        o.credit_window = std::array{10U, 100U, 1'000U}[random_() % 3];
        o.streamed = kind == form::reads;
        if (kind == form::receives) {
            for (unsigned i = 0; i < l.steps + left_over; ++i)
                require(!broker_.put(l.queue, message{std::to_string(i)}), "a put was refused");
        } else if (kind == form::reads) {
            bytes pattern(10'007);  // No size of a read or frame is a multiple of it.
            std::ranges::generate(pattern, [this] { return static_cast<std::byte>(random_()); });
            while (l.body.size() < (l.steps + 3) * part)
                l.body.insert(l.body.end(), pattern.begin(), pattern.end());
            require(!broker_.put(l.queue, message{l.body}), "a put was refused");
        }
        if (kind != form::pushes)
            l.from = session_.open_receiver(l.queue, o);
        lanes_.push_back(std::move(l));
    }
    /// Its short pauses let the loan pass several reviews in virtual time.
    static void loop(lane& l)
    {
        message large{bytes(part)};
        if (l.kind == form::reads)
            l.streamed = l.from.receive();
        for (unsigned i = 0; i < l.steps; ++i) {
            if (i % (l.kind == form::receives ? 50 : 10) == 0)
                std::this_thread::sleep_for(
                    std::chrono::microseconds{l.kind == form::receives ? 200 : 400});
            if (l.kind == form::receives) {
                auto const d = l.from.receive();
                require(d.message().body_text() == std::to_string(i), "a message is out of order");
                d.accept();
            } else if (l.kind == form::pushes) {
                large.properties.subject = std::to_string(i);
                l.pipeline->push(large);
            } else {
                read_part(l);
            }
        }
    }
    static void read_part(lane& l)
    {
        std::array<std::byte, part> into{};
        auto const size = l.streamed.read_some(into);
        l.read.insert(l.read.end(), into.data(), into.data() + size);
    }
    bool has_moved(lane const& l) const
    {
        auto const length = broker_.read(l.queue)->length;
        if (l.kind == form::receives)
            return length == left_over;
        return l.kind == form::reads || (length == l.steps && l.to.outstanding() == 0);
    }
    /// A close can cut a stream short, but must not leave a gap in it.
    void finish(lane& l, bool is_closed) const
    {
        if (l.kind == form::pushes) {
            auto const stored = *broker_.peek(l.queue);
            for (unsigned i = 0; i < l.steps; ++i)
                require(stored.at(i).properties.subject == std::to_string(i),
                        "a push is out of order");
        }
        if (l.kind != form::reads)
            return;
        auto is_whole = false;
        try {
            while (true) read_part(l);
        } catch (boost::system::system_error const& e) {
            is_whole = e.code() == boost::asio::error::eof;
        }
        auto const text = [](bytes const& b) {
            return std::string_view{reinterpret_cast<char const*>(b.data()), b.size()};
        };
        auto const got = text(l.read).substr(text(l.read).find(text(l.body).substr(0, 16)));
        require(is_whole ? got == text(l.body) : is_closed && text(l.body).starts_with(got),
                "the stream has lost or changed bytes");
    }

    std::mt19937_64 random_;
    form const form_;
    timing const time_;
    bool const uses_tls_ = random_() % 3 == 0;
    bool const ends_thread_ = random_() % 2 == 0;
    bool const has_second_caller_ = random_() % 3 == 0;
    authority const ca_;
    node::node broker_{broker_options()};
    client::container container_;
    client::connection connection_;
    client::session session_;
    std::vector<lane> lanes_;
};

}  // namespace sluice::test
