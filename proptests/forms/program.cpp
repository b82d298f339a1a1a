// A program writes its journal to memory that it shares with its test, so a crash loses nothing.
#include "forms/program.hpp"

#include "forms/record.hpp"
#include "schedules/scheduler.hpp"

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <thread>

namespace sluice::prop::forms {
namespace {

namespace schedules = test::schedules;

enum class entry_kind : char { draw, note, hard_case, failure };

/// Each entry is its kind, followed by fields that end in a null character.
struct journal {
    std::size_t size;
    std::array<char, std::size_t{16} << 20> bytes;
};

journal& shared_journal()
{
    static auto* const memory =
        ::mmap(nullptr, sizeof(journal), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        throw std::system_error{errno, std::generic_category(), "mmap"};
    return *static_cast<journal*>(memory);
}

void write_entry(entry_kind kind, std::initializer_list<std::string_view> fields)
{
    auto& to = shared_journal();
    std::string entry(1, static_cast<char>(kind));
    for (auto const field : fields) entry.append(field.substr(0, field.find('\0'))) += '\0';
    if (entry.size() > to.bytes.size() - to.size) {
        std::fputs("the history grows without end\n", stderr);
        ::_exit(EXIT_FAILURE);
    }
    to.size += entry.copy(&to.bytes[to.size], entry.size());
}

/// FNV-1a, with the finalizer of SplitMix64.
std::uint64_t hash_text(std::uint64_t seed, std::string_view words)
{
    auto hash = (seed + 1) * 0x9e3779b97f4a7c15;
    for (auto const c : words) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
    hash = (hash ^ hash >> 30) * 0xbf58476d1ce4e5b9;
    hash = (hash ^ hash >> 27) * 0x94d049bb133111eb;
    return hash ^ hash >> 31;
}

run_record read_journal()
{
    auto const& from = shared_journal();
    std::size_t at = 0;
    auto const field = [&] {
        std::string next{&from.bytes[at]};
        at += next.size() + 1;
        return next;
    };
    run_record record;
    std::set<std::string> names;
    while (at < from.size) {
        switch (static_cast<entry_kind>(from.bytes[at++])) {
        case entry_kind::draw:
            if (drawn_value const d{field(), std::stoul(field()), field()};
                names.insert(d.name).second)
                record.draws.push_back(d);
            break;
        case entry_kind::note:
            record.history.push_back(field());
            record.history_hash = hash_text(record.history_hash, record.history.back());
            break;
        case entry_kind::hard_case: record.hard_cases.insert(field()); break;
        case entry_kind::failure:
            record.broken_promise = field();
            record.details = field();
            break;
        }
    }
    return record;
}

recipe const* running_recipe = nullptr;
std::chrono::nanoseconds program_start{};

std::size_t random_below(std::string const& name, std::size_t count)
{
    return hash_text(running_recipe->seed, name) % count;
}

std::size_t shrunk_rank(std::string const& name, std::size_t drawn)
{
    auto const found = running_recipe->fixed.find(name);
    return found == running_recipe->fixed.end() ? drawn : std::min(drawn, found->second);
}

microseconds idle_so_far() { return std::chrono::floor<microseconds>(schedules::idle_time()); }

}  // namespace

run_record run_program(recipe const& from, std::function<void()> const& program)
{
    shared_journal().size = 0;
    auto const result = schedules::run_schedule(hash_text(from.seed, text(from.schedule)), [&] {
        ::mallopt(M_ARENA_MAX, 1);  // An arena for each thread costs time and address space.
        running_recipe = &from;
        program_start = schedules::virtual_now();
        program();
        return std::string{};
    });
    auto record = read_journal();
    if (record.broken_promise.empty() && !result.faults.empty()) {
        record.broken_promise = result.faults.starts_with("hang")
                                    ? "The program ends"
                                    : "The program does not crash, throw or print";
    }
    record.details += result.faults;
    return record;
}

std::string text_of(std::string_view words) { return std::string{words}; }
std::string text_of(microseconds time)
{
    return text(time / 1ms, ".", text(1'000 + std::abs(time.count() % 1'000)).substr(1), " ms");
}
std::string text_of(milliseconds time)
{
    return time == milliseconds::max() ? "no limit" : text(time.count(), " ms");
}
std::string text_of(std::chrono::seconds time) { return text(time.count(), " s"); }
std::string text_of(std::error_code code)
{
    auto const words = code ? code.message() : "success";
    return words.substr(0, words.find(';'));
}

unsigned number(std::string const& name, unsigned least, unsigned most)
{
    auto const rank = shrunk_rank(name, random_below(name, std::size_t{most} - least + 1));
    write_entry(entry_kind::draw, {name, text(rank), text(least + rank)});
    return least + static_cast<unsigned>(rank);
}

bool chance(std::string const& name, unsigned percent)
{
    auto const happens = shrunk_rank(name, random_below(name, 100) < percent ? 1 : 0) == 1;
    write_entry(entry_kind::draw, {name, happens ? "1" : "0", happens ? "yes" : "no"});
    return happens;
}

std::size_t pick_index(std::string const& name, std::vector<std::string> const& labels)
{
    auto const rank = shrunk_rank(name, random_below(name, labels.size()));
    write_entry(entry_kind::draw, {name, text(rank), labels[rank]});
    return rank;
}

std::string_view pick(std::string const& name, std::initializer_list<char const*> choices)
{
    return pick<char const*>(name, choices);
}

void note_line(std::string const& line)
{
    write_entry(entry_kind::note, {text(now(), "  [", schedules::thread_number(), "] ", line)});
    schedules::describe_thread(line);
}

void fail(std::string_view promise, std::string const& details)
{
    note("WRONG");
    write_entry(entry_kind::failure, {promise, details});
    ::_exit(EXIT_SUCCESS);  // The journal has the verdict.
}

void met(std::string_view name, bool it_did)
{
    if (it_did)
        write_entry(entry_kind::hard_case, {name});
}

microseconds now()
{
    return std::chrono::floor<microseconds>(schedules::virtual_now() - program_start);
}

void sleep(microseconds time) { std::this_thread::sleep_for(time); }

void rest(microseconds time)
{
    for (stopwatch const resting; resting.idle() < time;)
        sleep(std::chrono::ceil<milliseconds>(time - resting.idle()));
}

bool eventually(std::function<bool()> const& condition, milliseconds idle_max)
{
    for (stopwatch const waiting; !condition(); sleep(1ms + waiting.idle() / 4))
        if (waiting.idle() > idle_max)
            return false;
    return true;
}

stopwatch::stopwatch() : began_{now()}, idle_before_{idle_so_far()} {}
microseconds stopwatch::elapsed() const { return now() - began_; }
microseconds stopwatch::idle() const { return idle_so_far() - idle_before_; }

}  // namespace sluice::prop::forms
