/* OPA capabilities documents: the builtins, future keywords and features that
 * an engine supports. */
#pragma once

#include "rego/rego.h"

struct builtin;

/* The OPA release whose language this engine implements. */
#define TOOL_CAPABILITIES_VERSION "v1.23.3"

/* Appends this engine's capabilities for the given language version, as
 * indented JSON followed by a newline. */
void tool_capabilities(enum rego_version version, struct buf *out);
/* Appends the capabilities of another OPA release, such as "v0.45.0". Returns
 * false if the release is unknown, older than 0.17 or newer than
 * TOOL_CAPABILITIES_VERSION. */
bool tool_capabilities_for_release(const char *version, struct buf *out);
/* Appends the known OPA releases, one per line: the first release of each minor
 * version, and TOOL_CAPABILITIES_VERSION. */
void tool_capabilities_versions(struct buf *out);
/* Parses a capabilities file and appends it in the format of
 * tool_capabilities(). Fails if the text is not a JSON object. */
[[nodiscard]] enum err tool_capabilities_file(struct arena *arena, struct str text, struct buf *out,
    struct diag *diag);
