// A redis-server process of one test or benchmark, on a free loopback port.
#pragma once

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>

namespace sluice::test {

inline constexpr char const* needs_redis = "needs redis-server on the PATH";

/// The ACL rule of docs/guides/channels-redis.md. Each server has a user "channels" with it.
inline constexpr char const* redis_permissions =
    "~sluice:* &sluice:* +@connection +@scripting +@stream +@hash +@pubsub -@dangerous +info +time "
    "+type +unlink +pexpireat +persist +cluster|slots";
inline constexpr char const* redis_login = "channels:documented";

/// A blocking TCP socket on the loopback interface.
class loopback_socket {
public:
    loopback_socket() = default;
    loopback_socket(loopback_socket const&) = delete;
    loopback_socket& operator=(loopback_socket const&) = delete;
    ~loopback_socket() { ::close(descriptor_); }

    /// Binds a free port without listening. Only a server that names the port can then take it.
    std::uint16_t reserve()
    {
        int const on = 1;
        socklen_t size = sizeof address_;
        ::setsockopt(descriptor_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        auto* const any = address(0);
        if (::bind(descriptor_, any, size) != 0 || ::getsockname(descriptor_, any, &size) != 0)
            throw std::runtime_error{"no free port"};
        return ntohs(address_.sin_port);
    }
    bool connect(std::uint16_t port)
    {
        return ::connect(descriptor_, address(port), sizeof address_) == 0;
    }
    /// Writes `request`, and returns what arrives before `end`.
    std::string exchange(std::string const& request, std::string const& end) const
    {
        ::send(descriptor_, request.data(), request.size(), MSG_NOSIGNAL);
        std::string out;
        std::array<char, 1024> buffer{};
        while (!out.ends_with(end)) {
            auto const size = ::read(descriptor_, buffer.data(), buffer.size());
            if (size <= 0)
                return out;
            out.append(buffer.data(), static_cast<std::size_t>(size));
        }
        return out.substr(0, out.size() - end.size());
    }

private:
    sockaddr* address(std::uint16_t port)
    {
        address_.sin_family = AF_INET;
        address_.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        address_.sin_port = htons(port);
        return reinterpret_cast<sockaddr*>(&address_);
    }

    int descriptor_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address_{};
};

/// Starts no thread, so a test may fork afterwards.
class redis_server {
public:
    /// The path of the program; empty if it is not installed.
    static std::string program(std::string const& name = "redis-server")
    {
        auto const* const path = std::getenv("PATH");  // NOLINT(concurrency-mt-unsafe)
        std::istringstream folders{path ? path : ""};
        for (std::string folder; std::getline(folders, folder, ':');)
            if (auto const file = std::filesystem::path{folder} / name;
                ::access(file.c_str(), X_OK) == 0)
                return file.string();
        return {};
    }

    /// @param configuration additional lines of redis.conf
    explicit redis_server(std::string const& configuration = {})
    {
        if (!::mkdtemp(folder_.data()))
            throw std::runtime_error{"cannot create " + folder_};
        write_file("redis.conf", "bind 127.0.0.1\nport " + std::to_string(port_) + "\ndir \""
                                     + folder_
                                     + "\"\nlogfile log\nsave \"\"\nrepl-diskless-sync-delay 0\n"
                                     + "user channels on >documented " + redis_permissions + "\n"
                                     + configuration + "\n");
        start();
    }
    ~redis_server()
    {
        kill();
        std::error_code ignored;
        std::filesystem::remove_all(folder_, ignored);
    }

    void start()
    {
        auto const path = program();
        auto const configuration = folder_ + "/redis.conf";
        process_ = ::fork();
        if (process_ == 0) {
            ::prctl(PR_SET_PDEATHSIG, SIGKILL);
            ::execl(path.c_str(), path.c_str(), configuration.c_str(), nullptr);
            ::_exit(127);
        }
        while (command("PING") != "+PONG") {
            if (process_ < 0 || ::waitpid(process_, nullptr, WNOHANG) != 0) {
                process_ = 0;
                throw std::runtime_error{"redis-server did not start; see " + folder_ + "/log"};
            }
            std::this_thread::sleep_for(std::chrono::milliseconds{2});
        }
    }
    void signal(int number) const
    {
        if (process_ > 0)
            ::kill(process_, number);
    }
    void kill()
    {
        signal(SIGKILL);
        if (process_ > 0)
            ::waitpid(std::exchange(process_, 0), nullptr, 0);
    }

    /// Cuts the end off the append-only file, as a crash during a write does.
    void tear_append_only_file(std::uintmax_t bytes) const
    {
        auto const file = folder_ + "/appendonlydir/appendonly.aof.1.incr.aof";
        std::filesystem::resize_file(file, std::filesystem::file_size(file) - bytes);
    }
    /// Runs `redis-check-aof --fix`, which removes an incomplete transaction as a whole.
    void repair_append_only_file() const
    {
        auto const path = program("redis-check-aof");
        auto const file = folder_ + "/appendonlydir/appendonly.aof.1.incr.aof";
        auto const answer = write_file("answer", "y\n");
        auto const child = ::fork();
        if (child == 0) {
            ::dup2(::open(answer.c_str(), O_RDONLY | O_CLOEXEC), STDIN_FILENO);
            ::execl(path.c_str(), path.c_str(), "--fix", file.c_str(), nullptr);
            ::_exit(127);
        }
        if (int status = 0; child < 0 || ::waitpid(child, &status, 0) < 0 || status != 0)
            throw std::runtime_error{"redis-check-aof did not repair " + file};
    }

    /// Runs inline commands, one per line. @returns the raw replies without the last line break
    std::string command(std::string const& lines) const
    {
        loopback_socket socket;
        if (!socket.connect(port_))
            return {};
        auto const replies = socket.exchange(lines + "\r\nQUIT\r\n", "until the server closes");
        return replies.substr(0, replies.rfind("\r\n+OK\r\n"));
    }
    /// A number from INFO, found by the text in front of it; 0 if there is none.
    double statistic(std::string const& label) const
    {
        auto const info = command("INFO everything");
        auto const at = info.find(label);
        return at == info.npos ? 0 : std::stod(info.substr(at + label.size()));
    }
    std::string write_file(std::string const& name, std::string const& content) const
    {
        std::ofstream{folder_ + "/" + name} << content;
        return folder_ + "/" + name;
    }
    std::uint16_t port() const noexcept { return port_; }
    std::string url() const { return "redis://127.0.0.1:" + std::to_string(port_); }

private:
    loopback_socket reservation_;
    std::uint16_t port_ = reservation_.reserve();
    std::string folder_ = (std::filesystem::temp_directory_path() / "sluice-redis-XXXXXX").string();
    pid_t process_ = 0;
};

}  // namespace sluice::test
