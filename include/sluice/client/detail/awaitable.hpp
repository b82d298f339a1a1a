// Asio's coroutine types, or only their names if the program has turned them off.
#pragma once

#include <boost/asio/any_io_executor.hpp>

#include <utility>

#if defined(BOOST_ASIO_HAS_CO_AWAIT) || !defined(BOOST_ASIO_DISABLE_CO_AWAIT)
#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>
#else
#include <coroutine>  // g++ checks a template's co_await even if nothing instantiates it.

namespace boost::asio {
#ifdef BOOST_ASIO_VERSION_NAMESPACE
inline namespace BOOST_ASIO_VERSION_NAMESPACE {
#endif

template <class T, class Executor = any_io_executor>
class awaitable;
template <class Executor = any_io_executor>
struct use_awaitable_t {};  // complete, because overloads have it as their default

#ifdef BOOST_ASIO_VERSION_NAMESPACE
}
#endif
}  // namespace boost::asio
#endif
