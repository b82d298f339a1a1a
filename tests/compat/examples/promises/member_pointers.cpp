// In 1.3.0, commit and rollback had no overloads, so a program could pass pointers to them.
#define SLUICE_API_VERSION 10300
#include <sluice/client/client.hpp>

#include <cstdlib>
#include <functional>
#include <thread>

int main()
{
    using sluice::client::transaction;
    sluice::client::container container;
    auto const connection = container.connect(std::getenv("NODE_URL"));
    auto const session = connection.begin();
    auto const begin = std::bind(&sluice::client::session::begin_transaction, session);
    std::thread(&transaction::commit, begin()).join();
    for (bool const ok : {true, false}) {
        std::function<void(transaction const&)> const end =
            ok ? &transaction::commit : &transaction::rollback;
        end(begin());
    }
    connection.close();
}
