// With g++'s -std=c++26 -freflection, aggregates and enums are bodies without a description.
#include <sluice/client/structs.hpp>

#include <cstdio>

#ifdef __cpp_impl_reflection  // clang-tidy reads this file as C++23
namespace {

enum class size : std::uint8_t { small, large };

struct item {
    std::string name{};
    size cup = size::small;
    friend bool operator==(item const&, item const&) = default;
};

struct numbered {
    int id = 0;
    friend bool operator==(numbered const&, numbered const&) = default;
};

/// A description has priority, and so can leave members out.
struct login {
    std::string user{};
    std::string password{};
    friend bool operator==(login const&, login const&) = default;
};
BOOST_DESCRIBE_STRUCT(login, (), (user))

struct order : numbered {
    std::vector<item> items{};
    std::optional<login> by{};
    friend bool operator==(order const&, order const&) = default;
};

int expect(bool holds, char const* what)
{
    if (!holds)
        std::fprintf(stderr, "not so: %s\n", what);
    return holds ? 0 : 1;
}

}  // namespace

int main()
{
    namespace client = sluice::client;
    order const sent{{7}, {{"tea", size::large}}, login{"ann"}};
    auto const json = client::to_message(sent);
    auto const map = client::to_message(client::as_map(sent));
    return expect(json.body_text()
                      == R"({"id":7,"items":[{"name":"tea","cup":"large"}],"by":{"user":"ann"}})",
                  "the JSON has the names of members and enumerators")
           + expect(json.as<order>() == sent, "the JSON is read back")
           + expect(map.as<order>() == sent, "the map is read back");
}
#endif
