// A port with its threads and links: one for each connection that has channels.
#pragma once

#include "channel/backend.hpp"
#include "channel/link_retries.hpp"
#include "channel/port_core.hpp"
#include "client/driver/connection/close_hooks.hpp"

#include <boost/asio/bind_executor.hpp>

#include <mutex>

namespace sluice::channels::detail {

/// Thread-safe. No user code runs under its lock.
class port final : public backend, public std::enable_shared_from_this<port> {
public:
    /// The one of that connection. Made, and its links opened, if there is none.
    static std::shared_ptr<port> of(client::connection const& c);

    explicit port(client::connection c);
    ~port() override;

    client::executor get_executor() const override { return connection_.get_executor(); }
    void close() override { connection_.close(); }
    void warn(std::string_view text) const noexcept override;

private:
    void on_time() override;
    void transmit(std::vector<bytes> requests) override;
    std::weak_ptr<backend> weak_self() override { return weak_from_this(); }
    time_point own_deadline() const noexcept override { return again_; }
    void start();
    void open_links(std::uint64_t attempt, client::session s);
    void on_sender(std::uint64_t attempt, client::error_code code, client::sender s);
    void on_receiver(std::uint64_t attempt, client::error_code code, client::receiver r);
    void open_if_complete(std::unique_lock<std::mutex> lock);
    void receive(std::uint64_t attempt, client::receiver const& r);
    void on_delivery(std::uint64_t attempt, client::error_code code, client::delivery d);
    void failed(std::uint64_t attempt, client::error_code code, std::string const& text);
    void end(std::unique_lock<std::mutex> lock, std::error_code code, std::string text);

    /// What comes of the port's own calls runs beside handlers: each of those may wait for it.
    template <class F>
    auto beside_handlers(F f) const
    {
        return boost::asio::bind_executor(own_, std::move(f));
    }

    client::connection const connection_;
    client::executor const own_;

    // Guarded by mutex_.
    client::session session_;
    client::sender sender_;
    client::receiver receiver_;
    /// All three, held by each request until its octets are written: the receiver's detach would
    /// overtake them, and the node end the port without having heard the last acknowledgements.
    /// A close of the connection waits for the same requests.
    struct links final : client::detail::close_hook {
        explicit links(port& of)
            : owner{of.weak_from_this()},
              session{of.session_},
              sender{of.sender_},
              receiver{of.receiver_}
        {
        }
        void flush() const override;
        bool has_output() const noexcept override { return sender.outstanding() != 0; }

        std::weak_ptr<port> owner;
        client::session session;
        client::sender sender;
        client::receiver receiver;
    };
    std::shared_ptr<links const> links_;
    client::notifications<client::detach_notice> detached_;  // of sender_; heard while it is held
    std::string name_;                                       // of both links
    std::uint64_t attempt_ = 0;  // which links; what comes from earlier ones is ignored
    bool was_open_ = false;
    link_retries retries_;
    time_point again_ = never;
};

}  // namespace sluice::channels::detail
