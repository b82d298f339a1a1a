// The container and its connections, sessions, links and transactions, for a shorter compile time.
//
// The classes are the same as in client.hpp, and a program may use both headers. The other client
// headers also include the engine and Asio's sockets and use_future, which existing programs may
// rely on. This one leaves them out: include what you use of them yourself.
#pragma once

#define SLUICE_DETAIL_LEAN
#include <sluice/client/container.hpp>
#undef SLUICE_DETAIL_LEAN
