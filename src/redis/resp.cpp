// The only file that uses hiredis.
#include "redis/resp.hpp"

#include <sluice/channel/error.hpp>
#include <sluice/codec/printable.hpp>

#include <hiredis/hiredis.h>

#include <charconv>
#include <new>
#include <stdexcept>

namespace sluice::redis::detail {
namespace {

constexpr std::size_t reply_bytes_limit = 512U << 20;

channels::errc code_of_error(reply const& r)
{
    using channels::errc;
    auto const kind = r.error_kind();
    if (kind == "NOAUTH" || kind == "WRONGPASS" || kind == "NOPERM")
        return errc::not_allowed;
    // Inside a script, Redis 7.0 and later versions report a denial as "ERR" with these texts.
    for (auto const* const denial :
         {"ERR The user executing the script can't", "ERR ACL failure in script"})
        if (r.root().text().starts_with(denial))
            return errc::not_allowed;
    if (kind == "WRONGTYPE" || kind == "NOGROUP")
        return errc::incompatible_data;
    return kind == "OOM" ? errc::limit : errc::server_error;
}

}  // namespace

bool element::is_error() const noexcept { return raw_ && raw_->type == REDIS_REPLY_ERROR; }
bool element::is_nil() const noexcept { return !raw_ || raw_->type == REDIS_REPLY_NIL; }
std::size_t element::size() const noexcept { return raw_ ? raw_->elements : 0; }

std::string_view element::text() const noexcept
{
    return raw_ && raw_->str ? std::string_view{raw_->str, raw_->len} : "";
}

std::uint64_t element::number() const noexcept
{
    if (raw_ && raw_->type == REDIS_REPLY_INTEGER)
        return raw_->integer < 0 ? 0 : static_cast<std::uint64_t>(raw_->integer);
    std::uint64_t value = 0;
    auto const digits = text();
    std::from_chars(digits.data(), digits.data() + digits.size(), value);
    return value;
}

element element::operator[](std::size_t index) const noexcept
{
    return element{raw_ && index < raw_->elements ? raw_->element[index] : nullptr};
}

element element::field(std::string_view name) const noexcept
{
    for (std::size_t i = 0; i < size(); i += 2)
        if ((*this)[i].text() == name)
            return (*this)[i + 1];
    return element{};
}

std::string_view reply::error_kind() const noexcept
{
    auto const text = root().is_error() ? root().text() : "";
    return text.substr(0, text.find(' '));
}

void append_command(std::string& out, std::span<std::string_view const> words)
{
    std::vector<char const*> starts(words.size());
    std::vector<std::size_t> sizes(words.size());
    for (std::size_t i = 0; i < words.size(); ++i) {
        starts[i] = words[i].empty() ? "" : words[i].data();
        sizes[i] = words[i].size();
    }
    char* text = nullptr;
    auto const size = redisFormatSdsCommandArgv(&text, static_cast<int>(words.size()),
                                                starts.data(), sizes.data());
    if (size < 0)
        throw std::bad_alloc{};
    std::unique_ptr<char, void (*)(char*)> const owner{text, redisFreeSdsCommand};
    out.append(text, static_cast<std::size_t>(size));
}

reply_reader::reply_reader() : reader_{redisReaderCreate(), redisReaderFree}
{
    if (!reader_)
        throw std::bad_alloc{};
}

void reply_reader::feed(std::span<char const> data)
{
    incomplete_bytes_ += data.size();
    if (incomplete_bytes_ > reply_bytes_limit)
        throw std::runtime_error{"a reply exceeds 512 MiB"};
    if (redisReaderFeed(reader_.get(), data.data(), data.size()) != REDIS_OK)
        throw std::runtime_error{reader_->errstr};
}

std::optional<reply> reply_reader::next()
{
    void* raw = nullptr;
    if (redisReaderGetReply(reader_.get(), &raw) != REDIS_OK)
        throw std::runtime_error{reader_->errstr};
    if (!raw)
        return std::nullopt;
    incomplete_bytes_ = 0;
    reply out{.raw = std::shared_ptr<redisReply>{static_cast<redisReply*>(raw), freeReplyObject}};
    if (out.root().is_error())
        out.failure = {make_error_code(code_of_error(out)), printable(out.root().text())};
    return out;
}

}  // namespace sluice::redis::detail
