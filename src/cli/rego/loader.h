/* Loading of policies, data and bundles for the Rego commands, and the
 * OPA-compatible flags that they share. Results are allocated in the caller's
 * arena. */
#pragma once

#include "cli/core/command.h"
#include "cli/core/input_file.h"
#include "cli/rego/signing_options.h"
#include "rego/rego.h"
#include "rego/tool.h"

/* Compatibility flags are an array indexed by Rego version. --compatible
 * selects one entry, and the older --v0-compatible and --v1-compatible each set
 * their own. */
enum { COMPATIBLE_MAX = REGO_V2 + 1 };
extern const char *const compatible_versions[];
/* clang-format off */
#define COMPATIBLE_OPTIONS(type, field) \
	{ "compatible", 0, OPTION_PICK, offsetof(type, field), "VERSION", \
	    "Parse policies like this major version of OPA", \
	    compatible_versions }, \
	{ "v0-compatible", 0, OPTION_FLAG, offsetof(type, field[REGO_V0]), \
	    NULL, "Use Rego v0 (same as --compatible=v0)", NULL }, \
	{ "v1-compatible", 0, OPTION_FLAG, offsetof(type, field[REGO_V1]), \
	    NULL, NULL, NULL }
/* clang-format on */
/* Returns the selected Rego version. The precedence is v0, v2, v1, and the
 * default is v1. */
enum rego_version compatible_version(const bool compatible[]);

/* Flags of every command that loads policies, embedded in its options struct. */
struct policy_options {
	bool compatible[COMPATIBLE_MAX]; /* see compatible_version */
	struct option_list ignore;
	const char *capabilities; /* see policy_capabilities */
	struct signing_options signing; /* bundle verification; see POLICY_VERIFY */
};

/* clang-format off */
/* Option table rows for the member `field` of the options struct `type`. */
#define POLICY_OPTIONS(type, field) \
	COMPATIBLE_OPTIONS(type, field.compatible), \
	{ "ignore", 0, OPTION_COMMA_LIST, offsetof(type, field.ignore), \
	    "PATTERN,...", \
	    "Ignore files and directories that match these patterns", NULL }

/* Option table row for commands that compile policies. */
#define POLICY_CAPABILITIES(type, field) \
	{ \
		"capabilities", 0, OPTION_TEXT, \
		    offsetof(type, field.capabilities), "FILE", \
		    "Restrict policies to this capabilities file or OPA version", \
		    NULL \
	}

/* Option table rows for commands that verify bundle signatures. */
#define POLICY_VERIFY(type, field) \
	SIGNING_ALG(type, field.signing), \
	SIGNING_VERIFY_OPTIONS(type, field.signing)

/* Option table row for the error limit. `field` is a uint64_t. */
#define POLICY_MAX_ERRORS(type, field) \
	{ "max-errors", 'm', OPTION_NUMBER, offsetof(type, field), "N", \
	    "Stop after N errors (default 10)", NULL }

/* Option table row for the JSON Schema path. `field` is a const char *; see
 * policy_schemas. */
#define POLICY_SCHEMA(type, field) \
	{ "schema", 's', OPTION_TEXT, offsetof(type, field), "PATH", \
	    "Type-check against an input JSON Schema or a directory of schemas", \
	    NULL }

/* Option table row for an OPA flag that Regent rejects. */
#define POLICY_UNSUPPORTED(name, letter, reason) \
	{ name, letter, OPTION_UNSUPPORTED, 0, NULL, reason, NULL }
/* clang-format on */

/* Handling of bundles whose roots overlap. */
enum policy_roots {
	POLICY_ROOTS_DISJOINT, /* error: cannot be activated together */
	POLICY_ROOTS_MERGED, /* error: cannot be merged */
	POLICY_ROOTS_ANY, /* allowed */
};

/* Storage for hidden OPA flags that are accepted but have no effect. */
struct policy_unused {
	const char *text;
	bool flag;
};
/* clang-format off */
#define POLICY_UNUSED_FLAG(name, type, field) \
	{ name, 0, OPTION_FLAG, offsetof(type, field.flag), NULL, NULL, NULL }
#define POLICY_UNUSED(name, letter, type, field) \
	{ name, letter, OPTION_TEXT, offsetof(type, field.text), "", NULL, NULL }

/* OPA's logging flags, which have no effect. */
#define POLICY_UNUSED_LOG(type, field) \
	POLICY_UNUSED("log-level", 'l', type, field), \
	POLICY_UNUSED("log-format", 0, type, field), \
	POLICY_UNUSED("log-timestamp-format", 0, type, field)
/* clang-format on */

struct policy_bundles {
	VEC(struct bundle) list;
};

struct policy_paths {
	const char *const *data; /* files and directories */
	size_t n_data;
	const char *const *bundles;
	size_t n_bundles;
	/* NULL, or the contents of each bundle. If an entry's `p` is not NULL,
	 * the bundle's path serves only as its name. */
	const struct str *archives;
	bool only_rego; /* skip data files */
	const char *bundle_error; /* prefix for bundle errors, or NULL */
	bool bundle_named; /* add the bundle's path to that prefix */
	enum policy_roots roots;
	const char *activation_error; /* prefix for overlapping root errors */
	const struct policy_options *options;
	const struct rego_capabilities *capabilities; /* NULL allows everything */
	struct policy_bundles *loaded_bundles; /* receives the loaded bundles; may be NULL */
};

/* Loads all files and bundles in `paths`. Adds errors to `errors` and returns
 * ERR_SYNTAX, or ERR_REFUSED if bundle roots overlap. */
[[nodiscard]] enum err policy_read(struct arena *arena, const struct policy_paths *paths,
    struct load *ret, struct rego_errors *errors);

/* Resolves --capabilities as a file, or else as an OPA version. Sets `*ret` to
 * NULL without the flag. Returns ERR_INVAL if it is neither. */
[[nodiscard]] enum err policy_capabilities(struct arena *arena,
    const struct policy_options *options, const struct rego_capabilities **ret, struct diag *diag);

struct opa_settings;

/* Returns the host functions: opa.runtime(), with the process's environment,
 * and http.send, restricted to the hosts that `capabilities` allows. Both
 * arguments may be NULL. The result is static and valid until the next call. */
const struct rego_host *policy_host(const struct rego_capabilities *capabilities,
    const struct opa_settings *settings);

/* Loads the JSON Schemas at `path` into `opts`. Does nothing if `path` is NULL
 * or empty. */
[[nodiscard]] enum err policy_schemas(struct arena *arena, const char *path,
    struct rego_options *opts, struct rego_errors *errors);

/* Checks that the bundle's modules parse and that their packages lie within its
 * roots. Adds the first error, starting with `prefix`, and returns ERR_SYNTAX. */
[[nodiscard]] enum err policy_check_bundle(struct arena *arena, const char *prefix,
    const char *path, const struct bundle *bundle, const struct rego_source *sources, size_t n,
    const struct rego_capabilities *capabilities, struct rego_errors *errors);

/* Appends errors in the format of `opa check` and `opa test`. `bundle` is true
 * if the paths were loaded as bundles. */
void policy_format_errors(const struct rego_errors *errors, bool bundle, struct buf *out);

/* Overwrites the file `fd` with `text` in place and closes it, which preserves
 * its owner and hard links. Space is reserved first, so a full disk leaves the
 * old contents intact. */
[[nodiscard]] enum err policy_overwrite_file(int fd, struct str text, struct diag *diag);

/* Starts a timer and returns a flag that becomes true after `ns` nanoseconds.
 * Replaces any previous timer, since it uses SIGALRM. If `ns` is 0, stops the
 * timer and returns NULL. */
const atomic_bool *policy_deadline(int64_t ns);
