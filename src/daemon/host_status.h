/* The state of a daemon's disk, certificate and configuration. */
#pragma once

#include "net/pki/pki.h"
#include "value/value.h"

struct host_disk { /* all zeros if unknown */
	uint64_t free_bytes, size_bytes;
	int64_t wait_ns; /* for how long the current operation has been waiting for it */
};

/* Measures the file system of `dir`, which may be NULL. Can block. Thread-safe. */
struct host_disk host_disk_measure(const char *dir);

/* Returns the disk, certificate and reload fields of NODE_STATUS (api/node_status.h) as an object
 * in `arena`. `pki` may be NULL. Call it on the event loop. */
struct value host_status_describe(struct host_disk disk, const struct pki *pki,
    struct arena *arena);

/* Measures the disk of `data_dir`, and returns host_status_describe(). */
struct value host_status_read(const char *data_dir, const struct pki *pki, struct arena *arena);
