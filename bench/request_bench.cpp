// One side of request-reply, through a node in another process. bench/driver/requests.py counts
// what it does between its two calls of usage_so_far().
//
//   request_bench --work NAME --url URL [--MEMBER VALUE]...      (the members of request_work)
//   request_bench --work relay --port PORT                       (until its input ends)
#include "../tests/support/delay_relay.hpp"
#include "support/peer_main.hpp"
#include "support/request_work.hpp"
#ifdef SLUICE_HAVE_PROTON_CPP
#include "support/request_proton_cpp.hpp"
#endif

#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <future>
#include <iostream>

namespace sluice::bench {
namespace {

bool has_size(message const& m, std::uint64_t size)
{
    auto const* const data = std::get_if<data_body>(&m.body);
    return data && data->sections.size() == 1 && data->sections.front().size() == size;
}

/// Each reply's handler starts the next request.
class request_chain {
public:
    request_chain(client::requester service, request_work const& w, request_meter& meter)
        : service_{std::move(service)}, work_{w}, meter_{meter}
    {
    }

    void run()
    {
        boost::asio::post(service_.get_executor(), [this] {
            for (std::uint64_t n = 0; n != work_.pending; ++n) ask();
        });
        require(over_.get_future().get(), "a request has failed");
    }

private:
    void ask()
    {
        if (started_ == work_.total())
            return;
        ++started_;
        service_.async_request(message{bytes_view{body_}},
                               [this](client::error_code code, message const& reply) {
                                   is_right_ = is_right_ && !code && has_size(reply, work_.size);
                                   if (meter_.count_one())
                                       over_.set_value(is_right_);
                                   else
                                       ask();
                               });
    }

    client::requester const service_;
    request_work const& work_;
    request_meter& meter_;
    bytes const body_ = bytes(work_.size, std::byte{'x'});
    std::uint64_t started_ = 0;
    bool is_right_ = true;
    std::promise<bool> over_;
};

client::requester open_requester(client::container& container, request_work const& w)
{
    return client::requester::open(container.connect(w.url).begin(), w.queue);
}

void ask_with_callbacks(request_work const& w, request_meter& meter)
{
    client::container container;
    request_chain{open_requester(container, w), w, meter}.run();
}

void ask_and_block(request_work const& w, request_meter& meter)
{
    client::container container;
    auto const service = open_requester(container, w);
    bytes const body(w.size, std::byte{'x'});
    for (auto is_over = false; !is_over; is_over = meter.count_one())
        require(has_size(service.request(message{bytes_view{body}}), w.size), "a wrong reply");
}

void respond(request_work const& w, request_meter& meter)
{
    std::promise<void> over;
    bytes const body(w.size, std::byte{'y'});
    client::container container;
    auto const serving =
        client::responder::open(container.connect(w.url).begin(), w.queue, [&](message const& m) {
            require(has_size(m, w.size), "a wrong request");
            if (meter.count_one())
                over.set_value();
            return message{bytes_view{body}};
        });
    over.get_future().wait();
    serving.stop();
}

/// A tracer slows a thread down so much that a response on loopback arrives before it waits.
void relay_to(std::uint16_t port)
{
    test::delay_relay const line{port, std::chrono::milliseconds{2}};
    std::cout << line.port() << '\n' << std::flush;
    std::cin.get();
}

void run(std::vector<std::string> const& words)
{
    std::map<std::string, void (*)(request_work const&, request_meter&)> const works{
        {"callbacks", ask_with_callbacks},
        {"blocking", ask_and_block},
        {"responder", respond},
#ifdef SLUICE_HAVE_PROTON_CPP
        {"proton-requester", run_proton<proton_cpp_requester>},
        {"proton-responder", run_proton<proton_cpp_responder>},
#endif
    };
    request_work w;
    std::string name;
    std::uint64_t port = 0;
    parse_peer_options(words, {{"--work", &name},
                               {"--port", &port},
                               {"--url", &w.url},
                               {"--queue", &w.queue},
                               {"--count", &w.count},
                               {"--size", &w.size},
                               {"--pending", &w.pending}});
    if (name == "relay")
        return relay_to(static_cast<std::uint16_t>(port));
    if (!works.contains(name))
        throw std::runtime_error{"this build has no --work '" + name + "'"};
    require(w.count != 0 && w.pending != 0, "--count and --pending must be positive");
    request_meter meter{w};
    works.at(name)(w, meter);
    print_figures({{"cpu_ns", meter.cpu_seconds() * 1e9 / static_cast<double>(w.count)}});
}

}  // namespace
}  // namespace sluice::bench

int main(int argc, char** argv)
{
    try {
        sluice::bench::run({argv + 1, argv + argc});
        return 0;
    } catch (std::exception const& e) {
        std::fprintf(stderr, "%s: %s\n", argv[0], e.what());
        return 1;
    }
}
