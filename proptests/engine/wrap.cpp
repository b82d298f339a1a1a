// Every serial number passes 2^32: transfer-ids, delivery-ids and delivery-counts start just below
// it at both ends, and nothing changes. [2.8.10, RFC 1982]
#include "support/steps.hpp"

namespace sluice::prop::wrap_test {
namespace {

TEST(Wrap, OfEverySerialNumberChangesNothing)
{
    shares met;
    wire_coverage wire;
    for_all(met, [&] {
        auto options = some_options();
        options.first_id = 0xffff'fffdu;
        world it{options};
        it.open();
        it.run(*steps_of(usual_weights()
                         + weights{{8, act::send}, {4, act::exchange}, {4, act::grant}}));
        it.conclude();
        wire.count(it.books);
        met.met("wraps transfer-ids", it.books.met.transfer_id_wrapped);
        met.met("wraps delivery-ids", it.books.met.delivery_id_wrapped);
        met.met("wraps delivery-counts", it.books.met.delivery_count_wrapped);
        met.met("has a disposition over the wrap", it.books.met.disposition_over_the_wrap);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

/// The numbers that everything starts at change nothing but the numbers: events are the same, and
/// so is what every parcel comes to.
TEST(Wrap, AnyFirstNumberGivesTheSameEvents)
{
    shares met;
    for_all(met, [&] {
        // Numbers differ in length: nothing may depend on how many octets a frame has.
        auto const steps =
            *steps_of(without(usual_weights(), {act::write_some, act::deliver_some}));
        auto options = some_options();
        std::array<std::string, 2> told;
        auto wrapped = false;
        for (std::size_t i : {0u, 1u}) {
            options.first_id = i == 0 ? 1000u : 0xffff'fffdu;
            world it{options};
            it.open();
            it.run(steps);
            it.conclude();
            for (auto const& [number, p] : it.parcels)
                told[i] += std::to_string(number) + " " + p.how + " "
                           + std::to_string(static_cast<int>(e::kind_of({p.heard}))) + " "
                           + std::to_string(p.arrived) + "\n";
            if (!it.objection.empty())
                RC_FAIL(it.objection);
            wrapped = wrapped || it.books.met.transfer_id_wrapped;
        }
        met.met("wraps", wrapped);
        RC_ASSERT(told[0] == told[1]);
    });
    met.expect_each(10);
}

}  // namespace
}  // namespace sluice::prop::wrap_test
