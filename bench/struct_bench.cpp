// Structs as bodies, from a struct to an encoded message and back, beside hand-written code and
// Proton C++.
//
//   struct_bench [Google Benchmark's options]
//   struct_bench --list              the cases and their contenders
//   struct_bench --count CASE WHO TIMES
//       only the work, to be run below callgrind (bench/count_struct_instructions)
#include "support/struct_by_hand.hpp"
#ifdef SLUICE_HAVE_PROTON_CPP
#include "support/struct_proton_cpp.hpp"
#endif

#include <sluice/client/structs.hpp>

#include <benchmark/benchmark.h>

#include <format>
#include <functional>
#include <print>

namespace sluice::bench {
namespace {

/// What sender::send() and delivery::as() do.
struct json_by_sluice {
    template <class T>
    static bytes write(T const& v)
    {
        return client::detail::encode_body(v).octets;
    }
    template <class T>
    static T read(bytes_view encoded)
    {
        return detail::body_codec<T>::read(view_of(encoded));
    }
};

struct map_by_sluice : json_by_sluice {
    template <class T>
    static bytes write(T const& v)
    {
        return client::as_map(v).octets;
    }
};

struct struct_case {
    std::string name;
    std::string who;
    std::function<void()> once;
};

template <class T, class Codec>
void add_contender(std::vector<struct_case>& cases, std::string const& name, char const* who)
{
    auto const codec = std::make_shared<Codec>();
    auto const sample = T::sample();
    auto const encoded = codec->write(sample);
    if (codec->template read<T>(encoded) != sample)
        throw std::runtime_error{std::format("{}: {} reads another value", name, who)};
    cases.push_back({name + "/write", who, [=] {
                         auto out = codec->write(sample);
                         benchmark::DoNotOptimize(out);
                     }});
    cases.push_back({name + "/read", who, [=] {
                         auto out = codec->template read<T>(encoded);
                         benchmark::DoNotOptimize(out);
                     }});
}

template <class T>
void add_cases(std::vector<struct_case>& cases, std::string const& name)
{
    auto const sample = T::sample();
    if (json_by_sluice::write(sample) != json_by_hand::write(sample)
        || map_by_sluice::write(sample) != map_by_hand::write(sample))
        throw std::runtime_error{name + ": the hand-written code writes other bytes"};
    add_contender<T, json_by_sluice>(cases, name + "/json", "sluice");
    add_contender<T, json_by_hand>(cases, name + "/json", "by_hand");
    add_contender<T, map_by_sluice>(cases, name + "/map", "sluice");
    add_contender<T, map_by_hand>(cases, name + "/map", "by_hand");
#ifdef SLUICE_HAVE_PROTON_CPP
    add_contender<T, map_by_proton>(cases, name + "/map", "proton");
#endif
}

/// Callgrind counts only within this function.
[[gnu::noinline]] void repeat_counted(struct_case const& c, std::size_t times)
{
    for (; times != 0; --times) c.once();
}

int count(std::vector<struct_case> const& cases, std::span<char* const> arguments)
{
    for (auto const& c : cases) {
        if (arguments.size() != 3 || c.name != arguments[0] || c.who != arguments[1])
            continue;
        repeat_counted(c, std::stoul(arguments[2]));
        return 0;
    }
    std::println(stderr, "usage: struct_bench --count CASE WHO TIMES; see --list");
    return 2;
}

}  // namespace
}  // namespace sluice::bench

int main(int argc, char** argv)
try {
    using namespace sluice::bench;
    std::vector<struct_case> cases;
    add_cases<order>(cases, "four_fields");
    add_cases<series>(cases, "vector");
    std::string_view const mode = argc > 1 ? argv[1] : "";
    if (mode == "--count")
        return count(cases, {argv + 2, argv + argc});
    if (mode == "--list") {
        for (auto const& c : cases) std::println("{} {}", c.name, c.who);
        return 0;
    }
    benchmark::Initialize(&argc, argv);
    if (benchmark::ReportUnrecognizedArguments(argc, argv))
        return 2;
    for (auto const& c : cases)
        benchmark::RegisterBenchmark((c.name + '/' + c.who).c_str(), [&c](benchmark::State& state) {
            for (auto _ : state) c.once();
        });
    return benchmark::RunSpecifiedBenchmarks() == 0 ? 2 : 0;
} catch (std::exception const& e) {
    std::println(stderr, "struct_bench: {}", e.what());
    return 1;
}
