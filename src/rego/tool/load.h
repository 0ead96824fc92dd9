/* Policy and data files, as the command line names them. */
#pragma once

#include "rego/rego.h"

enum {
	LOAD_FILES_MAX = 10000,
	LOAD_DEPTH_MAX = 64, /* folders in folders */
	LOAD_BYTES_MAX = 256 << 20, /* of a file */
};

/* One file that brought data, and where to. */
struct load_data {
	const char *file;
	struct value doc; /* an object, its place in data around it */
};

struct var_set;

/* What was read, in the order found. Starts zeroed but for what says how. */
struct load {
	/* Names of files and folders, below the paths given, that are left
	 * out: patterns as of the shell, without folders. */
	const char *const *ignore;
	size_t n_ignore;
	bool only_rego; /* leave data out */

	VEC(struct rego_source) sources;
	VEC(struct load_data) docs;
	struct var_set *files; /* their names, each with its place; NULL = none */
	/* For each error: how many sources had been read before it. */
	VEC(size_t) faults;
	struct value data; /* all docs merged, an object; UNDEF without any */
	bool bundles; /* some of it came from such */
	int64_t data_ns; /* what parsing the docs took; 0 = there are none */
};

/* Reads a file, or the *.rego, *.json, *.yaml and *.yml files below a folder,
 * where a data file's place in data is its folder below `path`. "a.b:path"
 * puts data below data.a.b. A file is read once for each place in data.
 * All goes into `arena`; what cannot be read becomes an error without a code,
 * and the rest is read nevertheless. ERR_SYNTAX if there were errors. */
MUST_CHECK enum err load_path(struct arena *arena, const char *path,
    enum rego_version version, struct load *load, struct rego_errors *errors);

/* Lets the compiler refuse rules that clash with what was loaded. */
void load_guard(const struct load *load, struct rego_options *how);

/* The path in "a.b:path" or "file://path"; `*ret_prefix` is "a.b", or nothing. */
const char *load_split(const char *path, struct str *ret_prefix);

/* Adds data from `file`; clashes are errors. */
MUST_CHECK enum err load_add_data(struct arena *arena, const char *file,
    struct value doc, struct load *load, struct rego_errors *errors);

/* The shortest path that says the same: without ".", "a/.." and double
 * slashes. */
const char *load_clean_path(struct arena *arena, const char *path);

/* What the system said, as OPA has it: "no such file or directory". */
const char *load_errno_text(struct arena *arena, int number);

/* The path of a file: URL of this machine, without its escapes; else NULL. */
const char *load_url_path(struct arena *arena, struct str uri);

/* JSON, or else YAML. */
MUST_CHECK enum err load_input(struct arena *arena, struct str text,
    struct value *ret, struct diag *diag);
/* JSON or YAML text, by the name of its file. */
MUST_CHECK enum err load_value(struct arena *arena, const char *file,
    struct str text, struct value *ret, struct diag *diag);
