// The structs of struct_bench as maps of Proton C++, through its streaming encoder and decoder.
// They are faster than a std::map of proton::value.
#pragma once

#include "struct_work.hpp"

#include <proton/annotation_key.hpp>
#include <proton/codec/decoder.hpp>
#include <proton/codec/encoder.hpp>
#include <proton/codec/vector.hpp>
#include <proton/message.hpp>
#include <proton/value.hpp>

namespace sluice::bench {

/// Keeps its message, whose construction costs more than a small struct's encoding.
class map_by_proton {
public:
    template <class T>
    std::vector<char> write(T const& v)
    {
        message_.clear();
        message_.message_annotations().put(proton::symbol{"x-opt-jms-msg-type"}, std::int8_t{2});
        proton::codec::encoder to{message_.body()};
        to << proton::codec::start::map();
        add(to, v);
        to << proton::codec::finish();
        std::vector<char> out;
        out.reserve(last_size_);  // Proton encodes again each time that it doubles the buffer.
        message_.encode(out);
        last_size_ = out.size();
        return out;
    }

    template <class T>
    T read(std::vector<char> const& encoded)
    {
        message_.decode(encoded);
        proton::codec::decoder from{message_.body()};
        proton::codec::start map;
        from >> map;
        T out;
        std::string name;
        for (auto left = map.size / 2; left != 0; --left) {
            from >> name;
            fill(out, name, from);
        }
        return out;
    }

private:
    static void add(proton::codec::encoder& to, order const& v)
    {
        to << "id" << v.id << "customer" << v.customer << "total" << v.total << "express"
           << v.express;
    }
    static void add(proton::codec::encoder& to, series const& v)
    {
        to << "sensor" << v.sensor << "readings" << proton::codec::encoder::list(v.readings);
    }
    static void fill(order& out, std::string_view name, proton::codec::decoder& from)
    {
        if (name == "id")
            from >> out.id;
        else if (name == "customer")
            from >> out.customer;
        else if (name == "total")
            from >> out.total;
        else
            from >> out.express;
    }
    static void fill(series& out, std::string_view name, proton::codec::decoder& from)
    {
        if (name == "sensor")
            from >> out.sensor;
        else
            from >> out.readings;
    }

    proton::message message_;
    std::size_t last_size_ = 0;
};

}  // namespace sluice::bench
