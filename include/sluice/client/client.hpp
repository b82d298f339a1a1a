// The client: the container, connections, sessions, links, transactions, pipelines, requests and
// listeners.
//
// Include these from <sluice/client/...> if you need them: connect_config.hpp, source_filters.hpp
// (selectors), structs.hpp (your own types as bodies) and trace_context.hpp.
#pragma once

#include <sluice/client/body_stream.hpp>
#include <sluice/client/connection.hpp>
#include <sluice/client/container.hpp>
#include <sluice/client/delivery.hpp>
#include <sluice/client/error.hpp>
#include <sluice/client/listener.hpp>
#include <sluice/client/notifications.hpp>
#include <sluice/client/observer.hpp>
#include <sluice/client/options.hpp>
#include <sluice/client/outcome.hpp>
#include <sluice/client/receiver.hpp>
#include <sluice/client/reconnect.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/client/sender.hpp>
#include <sluice/client/session.hpp>
#include <sluice/client/transaction.hpp>
#include <sluice/codec/message_writer.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/net/sasl_users.hpp>
#include <sluice/net/tcp.hpp>
#include <sluice/net/tcp_listener.hpp>

#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/use_future.hpp>
