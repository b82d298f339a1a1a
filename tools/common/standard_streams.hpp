// Standard input, output and error, as a command finds them and leaves them.
#pragma once

#include <cstdio>
#include <string>

namespace sluice::tools {

/// Flushes, and keeps what went wrong with standard output for output_fault().
void flush_stream(std::FILE* f) noexcept;

/// Flushes standard output. @returns a sentence if something that was printed since the start has
/// not been written; else nothing
std::string output_fault();

}  // namespace sluice::tools
