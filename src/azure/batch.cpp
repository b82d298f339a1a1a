// A batch is an envelope with one data section for each encoded message.
#include "azure/values.hpp"

#include <sluice/azure/batch.hpp>

namespace sluice::azure {

bool batch::try_add(message m)
{
    message part{detail::checked_encoding(m)};
    auto const& key = detail::entry(m.message_annotations, partition_key);
    if (empty()) {  // The service routes the whole batch by its envelope.
        part.properties.message_id = m.properties.message_id;
        part.properties.group_id = m.properties.group_id;
        if (!key.is_null())
            part.message_annotations[partition_key] = key;
    } else if (key != partition_key_) {
        detail::fail(error::invalid_argument, "the partition key differs from that of the batch's "
                                              "first message; use one batch for each key");
    }
    if (count_ >= count_max_)
        return false;
    auto const added = sluice::encoded(part);
    if (added.size() > size_max_ - encoded_.size()) {
        if (!empty())
            return false;
        detail::fail(error::message_size_exceeded,
                     "the message needs " + std::to_string(added.size())
                         + " bytes, and a batch holds " + std::to_string(size_max_)
                         + "; send it alone or make it smaller");
    }
    partition_key_ = key;
    encoded_.insert(encoded_.end(), added.begin(), added.end());
    ++count_;
    return true;
}

}  // namespace sluice::azure
