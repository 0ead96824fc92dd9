/* Loads policy and data files from the paths given on the command line, like
 * OPA's loader. */
#pragma once

#include "rego/rego.h"

enum {
	LOAD_FILES_MAX = 10000,
	LOAD_DEPTH_MAX = 64, /* directory nesting */
	LOAD_BYTES_MAX = 256 << 20, /* per file */
};

/* The data that one file contributed. */
struct load_data {
	const char *file;
	struct value doc; /* an object, nested at the file's path in data */
};

struct var_set;

/* The files loaded so far, in load order. Zero-initialize it, and optionally
 * set `ignore` and `only_rego`. */
struct load {
	/* Shell patterns for the base names of files and directories to skip.
	 * They apply only below the given paths. */
	const char *const *ignore;
	size_t n_ignore;
	bool only_rego; /* skip data files */

	VEC(struct rego_source) sources;
	VEC(struct load_data) docs;
	struct var_set *files; /* deduplicates by file name and data path; NULL if empty */
	/* For each error, the number of sources loaded before it. */
	VEC(size_t) error_positions;
	struct value data; /* all docs merged into one object; UNDEF if there are none */
	bool has_bundle_data; /* some data came from bundles */
	int64_t data_ns; /* time spent parsing docs; 0 if there are none */
};

/* Loads a file, or the *.rego, *.json, *.yaml and *.yml files below a
 * directory, into `arena`. A data file is placed in data at its directory
 * relative to `path`; "a.b:path" adds the prefix data.a.b. A file is loaded
 * only once per data path.
 *
 * A file that cannot be loaded adds an error without a code, and loading
 * continues. Returns ERR_SYNTAX if any error was added. */
[[nodiscard]] enum err load_path(struct arena *arena, const char *path, enum rego_version version,
    struct load *load, struct rego_errors *errors);

/* Sets the compiler options that reject rules whose paths conflict with the
 * loaded data. */
void load_set_conflict_check(const struct load *load, struct rego_options *options);

/* Returns the path part of "a.b:path" or "file://path". Sets `*ret_prefix` to
 * "a.b" or to an empty string. */
const char *load_split(const char *path, struct str *ret_prefix);

/* Merges `doc`, which came from `file`, into the loaded data. Returns
 * ERR_SYNTAX if it is not an object or conflicts with earlier data. */
[[nodiscard]] enum err load_add_data(struct arena *arena, const char *file, struct value doc,
    struct load *load, struct rego_errors *errors);

/* Normalizes a path lexically, like Go's path.Clean: removes ".", "a/.." and
 * repeated slashes. */
const char *load_clean_path(struct arena *arena, const char *path);

/* Returns the errno message in Go's lowercase form, such as "no such file or
 * directory". */
const char *load_errno_text(struct arena *arena, int number);

/* Returns the percent-decoded path of a local file: URL, or NULL for any other URL. */
const char *load_url_path(struct arena *arena, struct str uri);

/* Parses an input document as JSON, falling back to YAML. */
[[nodiscard]] enum err load_input(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag);
/* Parses the text as YAML or JSON, depending on the extension of `file`. */
[[nodiscard]] enum err load_value(struct arena *arena, const char *file, struct str text,
    struct value *ret, struct diag *diag);
