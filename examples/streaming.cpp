// A large body sent while it is being made and read while it comes: neither end holds the whole of
// it.
//   streaming [amqp://user:password@host:port] [address] [mebibytes]
#include <sluice/client/client.hpp>
#include <sluice/codec/data_section.hpp>
#include <sluice/codec/message_writer.hpp>

#include <future>
#include <iostream>
#include <stdexcept>

namespace client = sluice::client;

namespace {

constexpr std::size_t part_size = 64 * 1024;

sluice::bytes make_part(std::size_t i)
{
    return sluice::bytes(part_size, static_cast<std::byte>(i));
}

void send(client::sender sender, std::size_t parts)
{
    // [one section]
    sluice::bytes head;
    sluice::message_writer{head}.application_property("name", "scan");
    auto const stream = sender.stream();
    stream.write(head);
    stream.write(sluice::data_section_header(parts * part_size));
    for (std::size_t i = 0; i < parts; ++i) stream.write(make_part(i));
    stream.finish();
    // [one section]
    std::cout << "outcome: accepted\n";
}

std::size_t receive(client::receiver receiver)
{
    auto const delivery = receiver.receive(std::chrono::seconds{30});
    sluice::bytes some(part_size);
    std::size_t size = 0;
    boost::system::error_code code;
    while (!code) size += delivery.read_some(some, code);
    if (code != boost::asio::error::eof)
        throw boost::system::system_error{code};
    delivery.accept();
    return size;
}

}  // namespace

int main(int argc, char** argv)
try {
    client::container container;
    auto connection = container.connect(argc > 1 ? argv[1] : "amqp://localhost");
    auto const address = client::queue_address(argc > 2 ? argv[2] : "q");
    auto const parts =
        static_cast<std::size_t>(argc > 3 ? std::stoi(argv[3]) : 20) * 1024 * 1024 / part_size;
    if (parts > 0xffff'ffff / part_size)
        throw std::invalid_argument{"a data section holds less than 4096 mebibytes"};

    auto sender = connection.open_sender(address);
    auto receiver = connection.open_receiver(address, {.streamed = true});

    auto sending = std::async(std::launch::async, [&] { send(sender, parts); });
    std::cout << receive(receiver) << " octets received, section headers included\n";
    sending.get();
    connection.close();
} catch (std::exception const& e) {
    std::cerr << "streaming: " << e.what() << '\n';
    return 1;
}
