// The key type check.
#include "field_keys.hpp"

#include <sluice/codec/reader.hpp>

namespace sluice::audit::detail {

void check_keys(reporter& report, raw_value map, std::string_view field)
{
    map_reader entries{map};
    while (auto const entry = entries.next()) {
        auto const type = type_of(entry->key).value_or(value_type::symbol);
        // These entries are merged into annotations, which also allow ulong keys. [3.2.10]
        bool const annotation = field.ends_with("annotations") && to_string(type) == "ulong";
        if (type == value_type::symbol || annotation)
            continue;
        auto actual = std::string{to_string(type)} + " key";
        if (type == value_type::string)
            actual += " " + in_quotes(entry->name());
        return report.report(rule::map_key_type, "symbol keys", actual, "in " + std::string{field});
    }
}

}  // namespace sluice::audit::detail
