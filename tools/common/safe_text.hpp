// Text that is safe to show: no credentials, and nothing that controls a terminal.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace sluice::tools {

/// Escapes control characters and invalid UTF-8, but keeps line feeds and tabs.
std::string terminal_text(std::string_view text);

/// Makes safe_text() hide the credentials in this command-line argument, if it has any.
/// @pre no other thread is running
void hide_credentials_of(std::string_view argument);

/// A diagnostic as terminal_text(), with the credentials of the command line redacted.
std::string safe_text(std::string_view text);

/// Removes passwords from the arguments of this process, which other users can list.
void overwrite_passwords(std::span<char* const> arguments);

}  // namespace sluice::tools
