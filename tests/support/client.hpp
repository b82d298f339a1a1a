// The client without the connection and session engine, whose edits then recompile fewer tests.
#pragma once

#include <sluice/client/lean.hpp>
#include <sluice/client/observer.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/codec/message_writer.hpp>
#include <sluice/engine/delivery.hpp>
#include <sluice/net/sasl_users.hpp>
#include <sluice/net/tcp.hpp>
#include <sluice/net/tcp_listener.hpp>

#include <boost/asio/use_future.hpp>
