// Sends and receives one message when compiled with -fno-exceptions: no_exceptions URL
#include <sluice/client/client.hpp>

#include <cstdio>
#include <cstdlib>

namespace boost {
void throw_exception(std::exception const&) { std::abort(); }
void throw_exception(std::exception const&, source_location const&) { std::abort(); }
}  // namespace boost

int main(int argc, char** argv)
{
    if (argc != 2)
        return 2;
    sluice::client::container container;
    auto const connection = container.connect(argv[1]);
    connection.open_sender("no-exceptions").send("hello").or_throw();
    auto const receiver = connection.open_receiver("no-exceptions");
    auto delivery = receiver.receive();
    std::printf("received %s\n", delivery.message().body_text().value_or("").c_str());
    delivery.accept();
    connection.close();
}
