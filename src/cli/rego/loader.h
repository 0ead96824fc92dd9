/* What eval, check and test share: policies from files, bundles and input. */
#pragma once

#include "cli/core/command.h"
#include "cli/core/input_file.h"
#include "cli/rego/signing.h"
#include "rego/rego.h"
#include "rego/tool.h"

/* Which version's behaviour is asked for, by that version of Rego: --compatible
 * names one, the older --v0-compatible and --v1-compatible switch theirs on. */
enum { COMPATIBLE_MAX = REGO_V2 + 1 };
extern const char *const compatible_versions[];
#define COMPATIBLE_OPTIONS(type, field) \
	{ "compatible", 0, OPTION_PICK, offsetof(type, field), "VERSION", \
	    "Parse policies like this major version of OPA", \
	    compatible_versions }, \
	{ "v0-compatible", 0, OPTION_FLAG, offsetof(type, field[REGO_V0]), \
	    NULL, "Use Rego v0 (same as --compatible=v0)", NULL }, \
	{ "v1-compatible", 0, OPTION_FLAG, offsetof(type, field[REGO_V1]), \
	    NULL, NULL, NULL }
/* Of several v0 wins over v2, and that over v1, which is also the default. */
enum rego_version compatible_version(const bool compatible[]);

/* What all commands that read policies take: a member of their options. */
struct policy_options {
	bool compatible[COMPATIBLE_MAX]; /* see compatible_version */
	struct option_list ignore;
	const char *capabilities; /* see policy_capabilities */
	struct signing_options signing; /* of bundles; see POLICY_VERIFY */
};

/* The rows of a command's table for the member `field` of its `type`. */
#define POLICY_OPTIONS(type, field) \
	COMPATIBLE_OPTIONS(type, field.compatible), \
	{ "ignore", 0, OPTION_WORDS, offsetof(type, field.ignore), \
	    "PATTERN,...", \
	    "Ignore files and directories that match these patterns", NULL }

/* Of those that compile them. */
#define POLICY_CAPABILITIES(type, field) \
	{ \
		"capabilities", 0, OPTION_TEXT, \
		    offsetof(type, field.capabilities), "FILE", \
		    "Restrict policies to this capabilities file or OPA version", \
		    NULL \
	}

/* Of those that read bundles: who must have signed them. */
#define POLICY_VERIFY(type, field) \
	SIGNING_ALG(type, field.signing), \
	SIGNING_VERIFY_OPTIONS(type, field.signing)

/* Of those that tell several errors: a uint64_t `field`, 10 by default. */
#define POLICY_MAX_ERRORS(type, field) \
	{ "max-errors", 'm', OPTION_NUMBER, offsetof(type, field), "N", \
	    "Stop after N errors (default 10)", NULL }

/* A const char * `field`: where JSON Schemas are; see policy_schemas. */
#define POLICY_SCHEMA(type, field) \
	{ "schema", 's', OPTION_TEXT, offsetof(type, field), "PATH", \
	    "Type-check against an input JSON Schema or a directory of schemas", \
	    NULL }

/* Options that opa has, and that we have not. */
#define POLICY_REFUSED(name, letter, why) \
	{ name, letter, OPTION_REFUSED, 0, NULL, why, NULL }

/* Bundles whose roots overlap... */
enum policy_roots {
	POLICY_ROOTS_APART, /* may not be active together */
	POLICY_ROOTS_MERGED, /* may not become one */
	POLICY_ROOTS_ANY, /* are fine */
};

/* Options that opa has and that change no answer here: hidden, and taken. */
struct policy_unused {
	const char *text;
	bool flag;
};
#define POLICY_UNUSED_FLAG(name, type, field) \
	{ name, 0, OPTION_FLAG, offsetof(type, field.flag), NULL, NULL, NULL }
#define POLICY_UNUSED(name, letter, type, field) \
	{ name, letter, OPTION_TEXT, offsetof(type, field.text), "", NULL, NULL }

/* There is no log. */
#define POLICY_UNUSED_LOG(type, field) \
	POLICY_UNUSED("log-level", 'l', type, field), \
	POLICY_UNUSED("log-format", 0, type, field), \
	POLICY_UNUSED("log-timestamp-format", 0, type, field)

struct policy_bundles {
	VEC(struct bundle) list;
};

struct policy_paths {
	const char *const *data; /* files and folders */
	size_t n_data;
	const char *const *bundles;
	size_t n_bundles;
	/* NULL, or for each bundle its bytes (p NULL = at its path): then that only names it. */
	const struct str *archives;
	bool only_rego; /* leave data files out */
	const char *bundle_error; /* said before one; NULL = nothing */
	bool bundle_named; /* with the bundle's path */
	enum policy_roots roots;
	const char *activation_error; /* said before roots that overlap */
	const struct policy_options *options;
	const struct rego_capabilities *capabilities; /* NULL = all */
	struct policy_bundles *kept; /* where bundles are put; or NULL */
};

/* Reads all of them. Errors as load_path has them; ERR_REFUSED for bundles whose
 * roots overlap. */
MUST_CHECK enum err policy_read(struct arena *arena,
    const struct policy_paths *paths, struct load *ret,
    struct rego_errors *errors);

/* What the command line's --capabilities says: a file, or else a version.
 * `*ret` is NULL where it says nothing. ERR_INVAL. */
MUST_CHECK enum err policy_capabilities(struct arena *arena,
    const struct policy_options *options, const struct rego_capabilities **ret,
    struct diag *diag);

/* Lets policies ask other machines, those that the capabilities (NULL = all) allow. It
 * lives until the next call, or as long as the process. It keeps `cache_bytes` of answers;
 * 0 = as many as usual. */
const struct rego_host *policy_host(const struct rego_capabilities *capabilities,
    size_t cache_bytes);

/* Gives the schemas at `path` (NULL = none) to the options. */
MUST_CHECK enum err policy_schemas(struct arena *arena, const char *path,
    struct rego_options *how, struct rego_errors *errors);

/* Do the modules of the bundle at `path` parse, and lie below its roots? The
 * first that does not is one error, with `before` before it. */
MUST_CHECK enum err policy_check_bundle(struct arena *arena, const char *before,
    const char *path, const struct bundle *bundle,
    const struct rego_source *sources, size_t n,
    const struct rego_capabilities *capabilities, struct rego_errors *errors);

/* Appends errors as check and test tell them; `bundle` says that bundles were
 * read. */
void policy_tell_errors(const struct rego_errors *errors, bool bundle,
    struct buf *out);

/* Has a file that was opened for writing hold `text`, and closes it. It stays the same
 * file to its owner and links. The room is reserved first: on a full disk the old text
 * stays whole. */
MUST_CHECK enum err policy_replace(int fd, struct str text, struct diag *diag);

/* Becomes true when the time is over; 0 = never. One at a time. */
const atomic_bool *policy_deadline(int64_t ns);
