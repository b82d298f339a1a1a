// The structs of struct_bench, written and read field by field with the fastest public interfaces.
// The code relies on the types that it sent, and checks neither duplicates nor missing map keys.
#pragma once

#include "struct_work.hpp"

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/message_writer.hpp>

#include <boost/json.hpp>

#include <array>
#include <charconv>
#include <stdexcept>

namespace sluice::bench {

inline message_view view_of(bytes_view encoded)
{
    message_view view;
    if (decode(encoded, view))
        throw std::runtime_error{"a malformed message"};
    return view;
}

/// Writes with std::to_chars, and reads with Boost.JSON's parser in a buffer on the stack.
struct json_by_hand {
    static bytes write(order const& v)
    {
        std::string text;
        text.reserve(128);
        add_number(text += R"({"id":)", v.id);
        add_string(text += R"(,"customer":)", v.customer);
        add_number(text += R"(,"total":)", v.total);
        text += v.express ? R"(,"express":true})" : R"(,"express":false})";
        return message_of(text);
    }
    static bytes write(series const& v)
    {
        std::string text;
        text.reserve(64 + 7 * v.readings.size());
        add_string(text += R"({"sensor":)", v.sensor);
        text += R"(,"readings":[)";
        for (auto const n : v.readings) add_number(text, n) += ',';
        if (!v.readings.empty())
            text.pop_back();
        return message_of(text += "]}");
    }

    template <class T>
    static T read(bytes_view encoded)
    {
        auto const data = view_of(encoded).data();
        std::array<unsigned char, 4'096> buffer;  // not initialised, for speed
        boost::json::monotonic_resource memory{buffer.data(), buffer.size()};
        auto const parsed =
            boost::json::parse({reinterpret_cast<char const*>(data.data()), data.size()}, &memory);
        T out;
        fill(out, parsed.as_object());
        return out;
    }

private:
    static std::string& add_number(std::string& to, auto n)
    {
        std::array<char, 32> digits;  // not initialised, for speed
        auto const* const end = std::to_chars(digits.data(), digits.data() + digits.size(), n).ptr;
        return to.append(digits.data(), static_cast<std::size_t>(end - digits.data()));
    }
    static void add_string(std::string& to, std::string_view text)
    {
        to += '"';
        for (auto const c : text) {
            if (static_cast<unsigned char>(c) < ' ')
                throw std::invalid_argument{"a control character"};
            if (c == '"' || c == '\\')
                to += '\\';
            to += c;
        }
        to += '"';
    }
    static bytes message_of(std::string_view text)
    {
        bytes out;
        message_writer{out}.properties({.content_type = "application/json"}).data(text);
        return out;
    }
    static void fill(order& out, boost::json::object const& from)
    {
        out.id = from.at("id").to_number<std::int64_t>();
        out.customer = from.at("customer").as_string();
        out.total = from.at("total").to_number<double>();
        out.express = from.at("express").as_bool();
    }
    static void fill(series& out, boost::json::object const& from)
    {
        out.sensor = from.at("sensor").as_string();
        auto const& readings = from.at("readings").as_array();
        out.readings.reserve(readings.size());
        for (auto const& n : readings) out.readings.push_back(n.to_number<std::int32_t>());
    }
};

/// Writes with map_writer and list_writer, and reads with map_reader and list_reader.
struct map_by_hand {
    static bytes write(order const& v)
    {
        auto out = begin_message();
        map_writer{out}
            .add("id", v.id)
            .add("customer", v.customer)
            .add("total", v.total)
            .add("express", v.express)
            .finish();
        return out;
    }
    static bytes write(series const& v)
    {
        auto out = begin_message();
        out.reserve(128 + 5 * v.readings.size());
        map_writer map{out};
        map.add("sensor", v.sensor).add_key("readings");
        list_writer list{out};
        for (auto const n : v.readings) list.add(n);
        list.finish();
        map.finish();
        return out;
    }

    template <class T>
    static T read(bytes_view encoded)
    {
        T out;
        for (map_reader map{view_of(encoded).value()}; auto const entry = map.next();)
            fill(out, entry->name(), entry->value);
        return out;
    }

private:
    static bytes begin_message()
    {
        constexpr std::uint64_t amqp_value = 0x77;
        bytes out;
        message_writer{out}.message_annotation("x-opt-jms-msg-type", std::int8_t{2});
        append_descriptor(out, amqp_value);
        return out;
    }
    static void fill(order& out, std::string_view name, raw_value field)
    {
        if (name == "id")
            out.id = as<std::int64_t>(field).value();
        else if (name == "customer")
            out.customer = as<std::string_view>(field).value();
        else if (name == "total")
            out.total = as<double>(field).value();
        else if (name == "express")
            out.express = as<bool>(field).value();
    }
    static void fill(series& out, std::string_view name, raw_value field)
    {
        if (name == "sensor") {
            out.sensor = as<std::string_view>(field).value();
        } else if (name == "readings") {
            list_reader list{field};
            out.readings.reserve(list.left());
            while (auto const n = list.next()) out.readings.push_back(as<std::int32_t>(*n).value());
        }
    }
};

}  // namespace sluice::bench
