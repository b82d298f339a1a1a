// 1.7.0: each form of pointer to async_next compiles, and dropping the variable ends its wait.
#include <sluice/client/client.hpp>

#include <atomic>
#include <cstdlib>
#include <functional>
#include <type_traits>

namespace client = sluice::client;
using ends = client::notifications<client::failure_ptr>;
using handler = std::function<void(client::error_code, client::failure_ptr)>;
using pointer = void (ends::*)(handler&&) const;

static_assert(std::is_same_v<decltype(&ends::async_next<handler>), pointer>);

int main()
{
    std::atomic<int> calls{0};
    handler const count = [&](client::error_code, client::failure_ptr const&) { ++calls; };
    {
        client::container container;
        auto const connection = container.connect(std::getenv("NODE_URL"));
        auto const named = &ends::async_next<handler>;
        pointer const deduced = &ends::async_next;
        [[maybe_unused]] auto const awaited = &ends::async_next<>;
        auto kept = connection.closed();
        (kept.*named)(handler{count});
        (kept.*deduced)(handler{count});
        (kept.*static_cast<pointer>(&ends::async_next))(handler{count});
        std::invoke(&ends::async_next<handler const&>, kept, count);
        {
            auto dropped = connection.closed();
            dropped.async_next(count);
        }
        connection.close();
    }
    return calls == 4 ? 0 : 1;
}
