// Ctrl-C, SIGTERM and SIGHUP for a program that has to take its messages back before it ends.
#pragma once

namespace sluice::tools::probe::stop_signals {

/// Catches the signals for the rest of the process. Only one that arrives well after overdue()
/// ends it at once.
void install();
/// Whether a signal has arrived.
bool requested() noexcept;
/// Whether a second signal arrived more than two seconds ago.
bool overdue() noexcept;

}  // namespace sluice::tools::probe::stop_signals
