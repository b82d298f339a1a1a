// The README's first program: ten_lines [URL]
// [all]
#include <sluice/client/lean.hpp>

#include <iostream>

int main(int argc, char** argv)
{
    sluice::client::container container;
    auto connection = container.connect(argc > 1 ? argv[1] : "amqp://guest:guest@localhost");
    auto const queue = sluice::client::queue_address("q");
    connection.open_sender(queue).send("hello, world");
    auto delivery = connection.open_receiver(queue).receive();
    std::cout << delivery.message().body_text().value_or("(no text)") << '\n';
    delivery.accept();
    connection.close();
}
// [all]
