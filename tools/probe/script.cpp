#include "tools/probe/script.hpp"

#include "net/text_decoder.hpp"
#include "tools/json/scalar_text.hpp"

#include <algorithm>
#include <format>
#include <stdexcept>

namespace sluice::tools::probe {
namespace {

struct word_rule {
    std::string_view name;
    std::uint32_t min = 0;
    std::uint32_t max = 0;  // 0: a step without a number
    std::uint32_t usual = 0;
};

constexpr std::uint32_t message_size_max = 1'000'000;
constexpr std::uint32_t serial_step_max = 0x7fff'ffff;  // [RFC 1982]

constexpr std::array<word_rule, static_cast<std::size_t>(setting::count_)> setting_rules{{
    {"window", 1, 0xffff'ffff, 2048},
    {"frame", 512, 65'536, 65'536},
    {"id", 0, 0xffff'ffff},
    {"count", 0, 0xffff'ffff},
    {"sessions", 1, 2, 1},
    {"pipeline", 0, 1000},
    {"late", 0, 1},
    {"settled-in", 0, 1},
    {"second", 0, 1},
    {"send-mode", 0, 2, 2},
}};

constexpr std::array<word_rule, static_cast<std::size_t>(verb::count_)> verb_rules{{
    {"send", 0, message_size_max},
    {"other", 0, message_size_max},
    {"settled", 0, message_size_max},
    {"burst", 1, 3000},
    {"stream", 0, message_size_max},
    {"split", 0, message_size_max},
    {"abort", 0, message_size_max},
    {"detach", 0, message_size_max},
    {"end", 0, message_size_max},
    {"credit", 0, serial_step_max},
    {"drain", 1, serial_step_max},
    {"sync"},
    {"receive"},
    {"accept"},
    {"release"},
    {"flow"},
    {"echo"},
    {"link-echo"},
    {"session-echo"},
    {"pause"},
    {"shut"},
    {"two-echoes"},
}};

word_rule const& rule_of(verb v) { return verb_rules[static_cast<std::size_t>(v)]; }

std::uint32_t number_in(std::string_view word, word_rule const& rule)
{
    if (rule.max == 0 && word == rule.name)
        return 0;
    if (rule.max == 0)
        throw std::invalid_argument{std::format("'{}' takes no number", rule.name)};
    auto const n = number<std::uint32_t>(word.substr(std::min(word.size(), rule.name.size() + 1)));
    if (!n || *n < rule.min || *n > rule.max)
        throw std::invalid_argument{
            std::format("'{}' needs a number from {} to {}", word, rule.min, rule.max)};
    return *n;
}

void add_word(script& to, std::string_view word)
{
    auto const* const s =
        std::ranges::find(setting_rules, word.substr(0, word.find('=')), &word_rule::name);
    auto const* const v =
        std::ranges::find(verb_rules, word.substr(0, word.find(':')), &word_rule::name);
    if (s != setting_rules.end())
        to[static_cast<setting>(s - setting_rules.begin())] = number_in(word, *s);
    else if (v != verb_rules.end())
        to.steps.push_back({static_cast<verb>(v - verb_rules.begin()), number_in(word, *v)});
    else
        throw std::invalid_argument{std::format("'{}' is neither a setting nor a step", word)};
}

std::uint32_t some_number(dice& d, verb v, std::uint32_t size_max)
{
    switch (v) {
    case verb::burst: return 2 + d.below(9);
    case verb::credit: return d.pick({0, 0, 1, 1, 2, 3, 10});
    case verb::drain: return d.pick({1, 2, 3, 10});
    default: break;
    }
    if (rule_of(v).max == 0)
        return 0;
    auto const near_one_frame = 380 + d.below(140);
    return d.pick({1, 100, near_one_frame, 3000, size_max, size_max});
}

}  // namespace

script::script() { std::ranges::transform(setting_rules, settings.begin(), &word_rule::usual); }

std::string script::text() const
{
    std::string out;
    for (std::size_t i = 0; i < settings.size(); ++i)
        if (settings[i] != setting_rules[i].usual)
            out += std::format(" {}={}", setting_rules[i].name, settings[i]);
    for (auto const& s : steps) {
        auto const& rule = rule_of(s.verb);
        out += rule.max == 0 ? std::format(" {}", rule.name)
                             : std::format(" {}:{}", rule.name, s.number);
    }
    return out.empty() ? "sync" : out.substr(1);
}

script parse_script(std::string_view text)
{
    script out;
    text = net::detail::without_byte_order_mark(text);
    while (!text.empty()) {
        auto const word = text.substr(0, text.find_first_of(" \t\n\v\f\r"));
        text.remove_prefix(std::min(text.size(), word.size() + 1));
        if (!word.empty())
            add_word(out, word);
    }
    if (out.steps.size() > script::steps_max)
        throw std::invalid_argument{
            std::format("a script has at most {} steps", script::steps_max)};
    return out;
}

script generate_script(std::uint64_t seed)
{
    dice d{seed};
    script out;
    out[setting::window] = d.pick({1, 2, 3, 8, 2048, 2048});
    out[setting::frame] = d.pick({512, 512, 1024, 4096, 65'536});
    out[setting::first_id] = d.first_id();
    out[setting::first_count] = d.first_id();
    out[setting::sessions] = d.pick({1, 1, 1, 2});
    out[setting::pipeline] = d.pick({0, 0, 0, 2});
    out[setting::late] = d.one_in(4) ? 1 : 0;
    out[setting::settled_in] = d.one_in(8) ? 1 : 0;
    auto const roomy = out[setting::window] > 8 || out[setting::frame] > 4096;
    auto const size_max = roomy ? d.pick({3000, 200'000}) : d.pick({3000, 8000});
    // Each script uses a subset of the steps, so that one common fault does not hide the others.
    std::vector verbs{verb::send, verb::send, verb::credit, verb::receive, verb::sync};
    for (auto const v :
         {verb::other, verb::settled, verb::burst, verb::stream, verb::split, verb::abort,
          verb::detach, verb::end, verb::accept, verb::release, verb::flow, verb::echo, verb::shut})
        if (d.one_in(4))
            verbs.push_back(v);
    if (d.one_in(2))
        verbs.insert(verbs.end(), 2, verb::drain);
    for (auto n = 4 + d.below(14); n > 0; --n) {
        auto const v = verbs[d.below(verbs.size())];
        out.steps.push_back({v, some_number(d, v, size_max)});
    }
    return out;
}

std::vector<script> simpler_scripts(script const& from)
{
    std::vector<script> out;
    auto const size = from.steps.size();
    for (auto chunk = (size + 1) / 2; chunk > 0; chunk /= 2) {
        for (std::size_t at = 0; at < size; at += chunk) {
            auto& steps = out.emplace_back(from).steps;
            steps.erase(steps.begin() + static_cast<std::ptrdiff_t>(at),
                        steps.begin() + static_cast<std::ptrdiff_t>(std::min(size, at + chunk)));
        }
    }
    for (std::size_t i = 0; i < from.settings.size(); ++i)
        if (from.settings[i] != setting_rules[i].usual)
            out.emplace_back(from).settings[i] = setting_rules[i].usual;
    for (std::size_t i = 0; i < size; ++i) {
        auto const number = from.steps[i].number;
        if (number > 1)
            out.emplace_back(from).steps[i].number = 1;
        if (number > 3)
            out.emplace_back(from).steps[i].number = number / 2;
    }
    return out;
}

}  // namespace sluice::tools::probe
