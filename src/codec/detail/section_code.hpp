// What tells the sections of a message apart. [3.2]
#pragma once

#include <cstdint>

namespace sluice::detail {

/// The low octet of the sections' descriptors, which grows in the order of the sections.
enum section_code : std::uint8_t {
    section_header = 0x70,
    section_delivery_annotations = 0x71,
    section_message_annotations = 0x72,
    section_properties = 0x73,
    section_application_properties = 0x74,
    section_data = 0x75,
    section_sequence = 0x76,
    section_value = 0x77,
    section_footer = 0x78
};

}  // namespace sluice::detail
