#include "ending.hpp"

#include "messages.hpp"

#include <sluice/client/source_filters.hpp>

#include <boost/asio/detached.hpp>
#include <boost/asio/use_future.hpp>

#include <string>
#include <vector>

namespace interop::interruptions {
namespace {

namespace client = sluice::client;

class ending {
public:
    ending(program& p, client::container& container) : p_{p}, container_{container} {}

    void run()
    {
        connection_ = container_.connect(p_.text("url"), settings());
        session_ = connection_.begin();
        prepare_next();
        subscribe();
        hold();
        end();
        discharge();
        call_next();
        p_.report("ended",
                  static_cast<int>(connection_.valid()) + static_cast<int>(other_.valid()));
        p_.wait_for_exit();
        for (auto const& connection : {connection_, other_})
            if (connection)
                connection.close();
    }

private:
    client::connection_options settings() const
    {
        client::connection_options options;
        if (p_.has("sole") && source_ == "durable")
            options.desired_capabilities = {"sole-connection-for-container"};
        return options;
    }

    client::connection connect_again() const
    {
        auto options = settings();
        if (p_.has("other_id"))
            options.container_id = p_.text("other_id");
        return container_.connect(p_.text("url"), options);
    }

    client::receiver open(client::session const& on, std::uint32_t window) const
    {
        client::receiver_options options;
        if (source_ == "shared" || source_ == "durable")
            options = client::subscribe({.name = p_.text("name"),
                                         .durable = source_ == "durable",
                                         .shared = source_ == "shared"});
        options.credit_window = window;
        options.source.dynamic = source_ == "dynamic";
        if (source_ == "unnamed-durable")
            options.source.durable = sluice::terminus_durability::unsettled_state;
        if (source_ == "queue")
            return on.open_receiver(client::queue_address(p_.text("address")), options);
        if (source_ == "plain" || source_ == "unnamed-durable")
            return on.open_receiver(client::topic_address(p_.text("address")), options);
        return on.open_receiver(options.source.dynamic ? "" : p_.text("address"), options);
    }

    client::sender open_output() const
    {
        return next_session_.open_sender(client::queue_address(p_.text("output")));
    }

    /// Opens what the next call needs, as near to the receiver as the end allows.
    void prepare_next()
    {
        if (next_ == "nothing" || next_ == "new-connection")
            return;
        if (next_ == "second-connection" || end_.starts_with("connection")) {
            other_ = connect_again();
            next_session_ = other_.begin();
        } else if (next_ == "other-session" || end_.starts_with("session")) {
            next_session_ = connection_.begin();
        } else {
            next_session_ = session_;
        }
        if (next_ == "send")
            output_ = open_output();
    }

    /// A source that begins with its link is filled before it gets credit, so that the whole
    /// prefetch is sent at once.
    void subscribe()
    {
        auto const is_filled = source_ == "queue" || source_ == "durable";
        receiver_ = open(session_, is_filled ? window_ : 0);
        p_.report("link " + receiver_.name());
        if (is_filled)
            return;
        p_.report("subscribed " + receiver_.address());
        p_.wait_for_release();
        receiver_.set_credit_window(window_);
    }

    client::delivery take(client::receiver const& from) const
    {
        auto d = from.receive();
        p_.report("seen", note_count(p_, d));
        return d;
    }

    int accept(client::delivery const& d) const
    {
        auto const n = number_of(d.message());
        d.accept();
        p_.report("done", n);
        return n;
    }

    /// A transaction gives the first message the cell's outcome, and accepts the second.
    void hold()
    {
        if (holding_ == "prefetch")
            accept(take(receiver_));
        else if (holding_ == "message")
            held_ = take(receiver_);
        if (!holding_.ends_with("-commit") && !holding_.ends_with("-rollback"))
            return;
        transaction_ = session_.begin_transaction();
        auto const first = take(receiver_);
        auto const second = take(receiver_);
        accepted_ = {number_of(second.message())};
        if (holding_.starts_with("accept")) {
            transaction_.accept(first);
            accepted_.push_back(number_of(first.message()));
        } else {
            p_.report("unsure", number_of(first.message()));
            if (holding_.starts_with("release"))
                transaction_.release(first);
            else if (holding_.starts_with("reject"))
                transaction_.reject(first);
            else
                transaction_.modify(first);
        }
        transaction_.accept(second);
    }

    /// A held message is accepted after a stop or the last handle. Any other end returns it.
    void end()
    {
        if (end_ == "receiver-stop" && held_) {
            auto stopped = receiver_.async_stop(client::default_timeout, boost::asio::use_future);
            accept(std::exchange(held_, {}));
            stopped.get();
        } else if (end_ == "receiver-stop") {
            receiver_.stop();
        } else if (end_ == "receiver-close") {
            source_ == "durable" ? receiver_.unsubscribe() : receiver_.close();
        } else if (end_ == "receiver-async-close" && source_ == "durable") {
            receiver_.async_unsubscribe(boost::asio::detached);
        } else if (end_ == "receiver-async-close") {
            receiver_.async_close(boost::asio::detached);
        } else if (end_ == "session-end") {
            session_.end();
        } else if (end_ == "session-async-end") {
            session_.async_end(boost::asio::detached);
        } else if (end_ == "connection-close") {
            connection_.close();
        } else if (end_ == "connection-async-close") {
            connection_.async_close(boost::asio::detached);
        }
        receiver_ = {};
        if (!end_.starts_with("receiver"))
            session_ = {};
        if (end_.starts_with("connection"))
            connection_ = {};
        if (auto const d = std::exchange(held_, {}); d && end_.ends_with("drop"))
            accept(d);
        else if (d)
            p_.report("unsure", number_of(d.message()));
    }

    /// A transaction whose session has ended is only dropped.
    void discharge()
    {
        auto const transaction = std::exchange(transaction_, {});
        auto outcome = "unsure";
        if (holding_.ends_with("-commit")) {
            try {
                transaction.commit();
                outcome = "done";
            } catch (boost::system::system_error const& e) {
                p_.report(std::string{"uncommitted "} + e.what());
            }
        } else if (transaction && session_) {
            transaction.rollback();
        }
        for (auto const n : accepted_) p_.report(outcome, n);
    }

    void call_next()
    {
        if (next_ == "send") {
            output_.send("next").or_throw();
        } else if (next_ == "link") {
            output_ = open_output();
        } else if (next_ != "nothing") {
            if (next_ == "new-connection") {
                other_ = connect_again();
                next_session_ = other_.begin();
            }
            receive_again();
        }
    }

    void receive_again() const
    {
        auto const again = open(next_session_, window_);
        p_.report("reopened " + again.address());
        while (accept(take(again)) < std::stoi(p_.text("until"))) {}
        again.stop();
    }

    program& p_;
    client::container& container_;
    std::string const source_ = p_.text("source");
    std::string const holding_ = p_.text("holding");
    std::string const end_ = p_.text("end");
    std::string const next_ = p_.text("next");
    std::uint32_t const window_ = static_cast<std::uint32_t>(std::stoul(p_.text("window")));
    client::connection connection_;
    client::session session_;
    client::receiver receiver_;
    client::delivery held_;
    client::transaction transaction_;
    std::vector<int> accepted_;  // in the transaction
    client::connection other_;
    client::session next_session_;
    client::sender output_;
};

}  // namespace

void run_ending(program& p, client::container& container) { ending{p, container}.run(); }

}  // namespace interop::interruptions
