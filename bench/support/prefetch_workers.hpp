// The receivers that the prefetch benchmark compares.
#pragma once

#include <sluice/client/client.hpp>

#ifdef SLUICE_HAVE_PROTON_CPP
#include <proton/connection.hpp>
#include <proton/connection_options.hpp>
#include <proton/container.hpp>
#include <proton/messaging_handler.hpp>
#include <proton/receiver.hpp>
#include <proton/work_queue.hpp>
#endif

#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>

namespace sluice::bench::prefetch {

using job = std::function<void()>;

/// A connection that runs a job for each message and accepts it. The constructor returns when the
/// link is attached, and the destructor closes the connection.
class worker {
public:
    virtual ~worker() = default;
};

class sluice_worker final : public worker {
public:
    sluice_worker(client::connection connection, std::string const& address,
                  std::string const& prefetch, job const& work)
        : connection_{std::move(connection)}
    {
        if (prefetch == "consumer") {
            consumer_ = connection_.consume(address, [work](client::delivery const&) { work(); });
            return;
        }
        if (prefetch == "coroutine") {
            auto const handle = [work](client::delivery const&) -> boost::asio::awaitable<void> {
                work();
                co_return;
            };
            consumer_ = connection_.consume(address, handle);
            return;
        }
        client::session_options session;
        client::receiver_options link;
        link.adaptive_prefetch = prefetch == "adaptive";
        if (!link.adaptive_prefetch && prefetch != "default") {
            link.credit_window = static_cast<std::uint32_t>(std::stoul(prefetch));
            // A large fixed prefetch also needs a large session window.
            session = {.incoming_window = 131'072, .buffered_bytes_max = std::size_t{256} << 20};
        }
        connection_.begin(session)
            .open_receiver(address, link)
            .on_message([work](client::delivery const& d) {
                work();
                d.accept();
            });
    }
    ~sluice_worker() override { connection_.async_close(boost::asio::use_future).wait(); }

private:
    client::connection connection_;
    client::consumer consumer_;
};

#ifdef SLUICE_HAVE_PROTON_CPP

/// With Proton's default credit window.
class proton_worker final : public worker, private proton::messaging_handler {
public:
    proton_worker(std::string url, std::string address, job work)
        : url_{std::move(url)}, address_{std::move(address)}, work_{std::move(work)}
    {
        attached_.get_future().wait();
    }
    ~proton_worker() override
    {
        queue_->add([this] { connection_.close(); });
        thread_.join();
    }

private:
    void on_container_start(proton::container& c) override
    {
        connection_ = c.connect(url_, proton::connection_options{}.sasl_allow_insecure_mechs(true));
        connection_.open_receiver(address_);
    }
    void on_receiver_open(proton::receiver& r) override
    {
        queue_ = &r.work_queue();
        attached_.set_value();
    }
    void on_message(proton::delivery&, proton::message&) override { work_(); }
    void on_connection_close(proton::connection&) override { connection_ = {}; }

    std::string url_;
    std::string address_;
    job work_;
    proton::connection connection_;
    proton::work_queue* queue_ = nullptr;
    std::promise<void> attached_;
    proton::container container_{static_cast<proton::messaging_handler&>(*this)};
    std::thread thread_{[this] { container_.run(); }};
};

#endif

/// @param prefetch a number of messages, "default", "adaptive", "consumer", "coroutine" or "proton"
inline std::unique_ptr<worker> start_worker(client::container& container, std::string const& url,
                                            std::string const& address, std::string const& prefetch,
                                            job const& work)
{
    if (prefetch != "proton")
        return std::make_unique<sluice_worker>(container.connect(url), address, prefetch, work);
#ifdef SLUICE_HAVE_PROTON_CPP
    return std::make_unique<proton_worker>(url, address, work);
#else
    throw std::runtime_error{"this program was built without Proton C++"};
#endif
}

}  // namespace sluice::bench::prefetch
