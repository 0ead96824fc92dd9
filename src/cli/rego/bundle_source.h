/* Reads and verifies the bundles of an OPA configuration. */
#pragma once

#include "cli/rego/opa_settings.h"

enum { BUNDLE_DOWNLOAD_MS = 300 * 1000 };

/* Returns ERR_IO with the reason unless `reply` contains a bundle. */
[[nodiscard]] enum err bundle_source_check_reply(const struct http_reply *reply, struct diag *diag);

/* Reads `archive`, or the source's local path, into `arena` and verifies its
 * signature. Without a `signing` section, a key in `flags` is required instead.
 * Fails like bundle_read_dir(). Thread-safe. */
[[nodiscard]] enum err bundle_source_read(struct arena *arena, const struct bundle_source *source,
    const struct signing_options *flags, struct str archive, struct bundle *ret, struct diag *diag);
