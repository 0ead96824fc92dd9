/* The state of a daemon's disk, certificate and configuration. */
#pragma once

#include "net/pki/pki.h"
#include "value/value.h"

/* Returns the disk, certificate and reload fields of NODE_STATUS (api/node_status.h) as an object
 * in `arena`. `data_dir` and `pki` may be NULL. Call it on the event loop. */
struct value host_status_read(const char *data_dir, const struct pki *pki, struct arena *arena);
