/* What an engine can do, or a policy asks of it, as OPA's capabilities. */
#pragma once

#include "rego/rego.h"

struct builtin;

/* The OPA whose language this is. */
#define TOOL_CAPABILITIES_VERSION "v1.23.2"

/* Appends the capabilities of this engine for the language's version, as JSON
 * with a newline behind it. */
void tool_capabilities(enum rego_version version, struct buf *out);
/* Those of another version of OPA, "v0.45.0"; false where it is older than 0.17, or newer
 * than TOOL_CAPABILITIES_VERSION. */
bool tool_capabilities_of(const char *version, struct buf *out);
/* Appends these versions, a line each: the first release of each, and the newest. */
void tool_capabilities_versions(struct buf *out);
/* A builtin's declaration, as they have it. */
struct value tool_builtin_decl(struct arena *arena,
    const struct builtin *builtin);
/* Reads the text of a capabilities file, and appends it in the same form. */
MUST_CHECK enum err tool_capabilities_file(struct arena *arena, struct str text,
    struct buf *out, struct diag *diag);

/* What the sources ask for, as compact JSON. They are compiled for it:
 * ERR_SYNTAX with `errors` filled. */
MUST_CHECK enum err tool_required(const struct rego_source *sources, size_t n,
    struct buf *out, struct rego_errors *errors);
