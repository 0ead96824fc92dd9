/* The file that names the last good version of each layer whose latest version is not loaded.
 *
 * The state file names only the latest versions. If one of them cannot be downloaded or compiled,
 * this file lets a restarted agent enforce what it enforced before. It exists only while a layer is
 * behind. Call the functions on the event loop thread. */
#pragma once

#include "agent/state/layer_input.h"

struct last_good_file {
	char *path; /* DIRECTORY/last-good-REGION. */
	struct file_writer *writer; /* NULL without a data directory. */
	uint64_t hash; /* Of the content on disk, or 0 without a file. */
};

struct last_good_layer {
	struct catalog_bundle bundle; /* It has no digest if the scope had no bundle. */
	struct policy_listing listing; /* Has only the documents that the layer read. */
};

struct last_good_layers {
	VEC(struct last_good_layer) list;
};

/* Reads the file of `region` into `arena`. A missing or damaged file has no layers. Borrows
 * `writer`, which may be NULL. */
struct last_good_layers last_good_open(struct last_good_file *file, const char *directory,
    const char *region, struct file_writer *writer, struct arena *arena);

/* Replaces the file if its content differs. Without layers, removes it. */
void last_good_save(struct last_good_file *file, const struct last_good_layers *layers,
    struct arena *arena);

/* Frees the memory. The writer still completes its request. */
void last_good_close(struct last_good_file *file);
