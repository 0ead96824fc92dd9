/* Presents the document that decision/report builds. It comes from the network, so
 * its texts are escaped and any part of it may be missing. */
#pragma once

#include "cli/client/client.h"

/* Appends the report as text, or with `html` as a page without external resources. */
void report_render(struct arena *arena, struct value report, bool html, struct buf *out);
