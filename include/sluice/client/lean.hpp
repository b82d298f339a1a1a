// Containers, connections, sessions, links, transactions, pipelines and request-reply, for a
// shorter compile time.
//
// The classes are the same as in client.hpp, which also includes the engine, message_writer,
// observer, net::sasl_users, and Asio's sockets and use_future.
#pragma once

#include <sluice/client/container.hpp>
#ifdef __cpp_impl_coroutine  // The rest of this header also compiles with -fno-coroutines.
#include <sluice/client/send_pipeline.hpp>
#endif
