/* The front door of bundles: policy, data and manifest that belong together.
 *
 * A bundle is read from a directory or from a .tar.gz, never unpacked to disk.
 * Its root is the folder with its `.manifest`, where there is one: in an archive
 * that must be at the top, below a directory it is looked for.
 * Its files are `*.rego`, `data.json`, `data.yaml` and `data.yml` (mapped into
 * data by directory) and `.manifest`; others are counted and left out. */
#pragma once

#include "rego/rego.h"

enum {
	BUNDLE_FILES_MAX = 10000,
	BUNDLE_ENTRIES_MAX = 40000, /* of an archive, directories included */
	BUNDLE_FILE_BYTES_MAX = 16 << 20,
	BUNDLE_BYTES_MAX = 64 << 20, /* unpacked */
	BUNDLE_ARCHIVE_BYTES_MAX = 64 << 20, /* packed */
	BUNDLE_PATH_MAX = 512, /* bytes of a file's path */
	BUNDLE_PATH_DEPTH_MAX = 32, /* its components */
	BUNDLE_ROOTS_MAX = 100,
	BUNDLE_GLOBS_MAX = 100, /* file_rego_versions */
	BUNDLE_PATCHES_MAX = 10000, /* operations of a delta bundle */
	BUNDLE_PATCH_COPY_MAX = 256 << 20, /* bytes copied to apply them */
};

/* Who must have signed a bundle. */
struct bundle_verifier {
	const char *alg; /* "RS256", ..., "EdDSA" */
	struct str key; /* PEM text, or the secret of an HMAC */
	const char *scope; /* that the signature must name; NULL = none */
	const char *const *exclude; /* patterns of files that are not checked */
	size_t n_exclude;
};

struct bundle_signer {
	const char *alg;
	struct str key; /* PEM text of a private key, or the secret */
	struct value claims; /* more for the payload: an object, or UNDEF */
	const char *key_id; /* named in the signature; NULL = none */
};

struct bundle {
	/* Its root, below the directory that was read: "a/b"; mostly "". */
	const char *folder;
	/* By path; tests (`*_test.rego`) behind the others, so that the first
	 * `n_policies` are what decides, and all are what is tested. */
	const struct rego_source *sources;
	size_t n_sources, n_policies;
	/* By source: does the manifest say its version of Rego? If not it is
	 * v1, or what the reader's options say. */
	const bool *version_stated;
	struct value data; /* an object */
	int64_t data_ns; /* what parsing it took; 0 = no file had data */
	struct value manifest; /* the whole of .manifest, {} without one */
	const char *revision; /* "" where none is given */
	const char *const *roots; /* "a/b"; "" is all of data */
	size_t n_roots;
	/* What decides: "data.scaling", "data.circuit_breaker", unless
	 * metadata.regent names others ("scaling", "circuit"). What is asked
	 * about single requests is the circuit's, or "request". */
	const char *scaling;
	const char *circuit;
	const char *request;
	const char *const *data_files; /* paths: what `data` came from */
	size_t n_data_files;
	struct value signatures; /* .signatures.json; UNDEF = none */
	/* The operations of a delta bundle, an array; UNDEF for any other. */
	struct value patch;
};

/* How a bundle is read. Zeroed: its signature is checked for a NULL verifier,
 * that is, there must be none. */
struct bundle_how {
	bool unverified; /* whatever its signature is */
	bool delta; /* a delta bundle is fine, too */
	bool empty; /* so is one without a file */
	bool links; /* so are links to files, in a directory */
	/* Names of files and folders that are left out of directories: as of
	 * the shell, without folders. */
	const char *const *ignore;
	size_t n_ignore;
	const struct bundle_verifier *verifier;
};

/* Reads a bundle; all of it lives in `arena`. ERR_SYNTAX with file and place
 * for what does not parse, ERR_LIMIT for what is too large, ERR_REFUSED for
 * what a bundle must not hold: a path that leaves it, links and devices, a
 * path twice, data that clashes or lies outside of the roots. */
MUST_CHECK enum err bundle_read_dir(struct arena *arena, const char *path,
    struct bundle *ret, struct diag *diag);
/* From the bytes of a .tar.gz, which are not kept. */
MUST_CHECK enum err bundle_read_archive(struct arena *arena, struct str bytes,
    struct bundle *ret, struct diag *diag);
/* The same as `how` says. */
MUST_CHECK enum err bundle_read_archive_how(struct arena *arena,
    struct str bytes, const struct bundle_how *how, struct bundle *ret,
    struct diag *diag);
/* A directory, or a file that is a .tar.gz. */
MUST_CHECK enum err bundle_read_path(struct arena *arena, const char *path,
    struct bundle *ret, struct diag *diag);
/* The same; those above take any signature for granted, and refuse delta
 * bundles. */
MUST_CHECK enum err bundle_read_how(struct arena *arena, const char *path,
    const struct bundle_how *how, struct bundle *ret, struct diag *diag);

/* Policies and data below the directory `path` that are not of its bundle, since
 * they lie above the folder with the manifest, `*ret_root`. How many; 0 = all
 * are, and nothing is set. */
size_t bundle_list_above(struct arena *arena, const char *path,
    const struct bundle_how *how, const char **ret_root,
    const char *const **ret);

/* Does the operations of a delta bundle to `data`, an object: of it and of
 * `patch` the result is borrowed. ERR_NOTFOUND where one finds no place. */
MUST_CHECK enum err bundle_patch(struct arena *arena, struct value patch,
    struct value *data, struct diag *diag);

/* Appends the bundle at `path` as a .tar.gz: what is appended is what `how` let
 * through, since each file is read once. An archive is taken as it is, and only
 * looked into to verify it. Of a directory the same files give the same bytes;
 * its signature is left out, since that names all files, not the bundle's. */
MUST_CHECK enum err bundle_pack_path(const char *path,
    const struct bundle_how *how, struct buf *out, struct diag *diag);

/* Where bundles that become one are placed in it: each below its own path. */
struct bundle_places {
	VEC(const char *) list; /* a path, its place, the next path... */
};
/* "a/b" for "./a/b", "here/b" for "../b". ERR_REFUSED for a place that another
 * one has. */
MUST_CHECK enum err bundle_place(struct arena *arena,
    struct bundle_places *places, const char *path, const char **ret,
    struct diag *diag);
/* The path of a file in the merged bundle. */
const char *bundle_path_in(struct arena *arena, const char *place,
    const char *file);

/* A bundle to be written. */
struct bundle_parts {
	/* `file` is the path inside; others than modules are kept as they are. */
	const struct rego_source *sources;
	size_t n_sources;
	struct value data; /* an object */
	struct value manifest; /* an object */
	const struct bundle_signer *signer; /* NULL = no signature */
};
/* Appends it as a .tar.gz, as `opa build` lays one out. The same parts give
 * the same bytes, but for signatures that are random by their algorithm. */
MUST_CHECK enum err bundle_write(const struct bundle_parts *parts,
    struct buf *out, struct diag *diag);
/* Appends the .signatures.json for all files of the bundle. They are named as
 * they are in it, wherever it lies; of several bundles each is placed as
 * bundle_place() says. */
MUST_CHECK enum err bundle_sign_paths(const char *const *paths, size_t n,
    const struct bundle_signer *signer, struct buf *out, struct diag *diag);

/* Has it a data.external of its own? */
bool bundle_has_external(const struct bundle *bundle);
/* The bundle with the documents of operators as data.external; undefined or
 * empty = none. */
struct bundle bundle_with_external(struct arena *arena,
    const struct bundle *bundle, struct value external);

/* Does a root cover "a/b/c"? */
bool bundle_covers(const struct bundle *bundle, const char *path);
/* The same for a package: data.a["b c"]. */
bool bundle_covers_package(const struct bundle *bundle, const char *package);
/* The first rule of its modules that no root covers; false if there is none. */
bool bundle_strays(const struct bundle *bundle,
    const struct rego_policy *policy, struct rego_rule_info *ret);
/* X(ident, entry, rule, type): the rules that decide something. Of a package that
 * is asked for this, the manifest's entry point, one is due. The type is what
 * `rule` must be for that: ANY where requests may be told other things than a
 * circuit is. */
#define BUNDLE_DECIDING_RULES(X) \
	X(DESIRED, scaling, "desired_replicas", NUMBER) \
	X(PROPOSALS, scaling, "proposals", NUMBERS) \
	X(RATIO, scaling, "ratio", NUMBER) \
	X(DECISION, circuit, "decision", TEXT) \
	X(OPEN, circuit, "open", BOOL) \
	X(ADMIT, circuit, "admit", NUMBER) \
	X(ALLOW, circuit, "allow", ANY) \
	X(DENY, circuit, "deny", ANY)
/* Are the entry points that the manifest names in its policy? ERR_REFUSED with
 * the nearest name. */
MUST_CHECK enum err bundle_check_entries(const struct bundle *bundle,
    const struct rego_policy *policy, struct diag *diag);
/* The root that "a/b/c" lies below, or above; NULL if there is none. */
const char *bundle_overlaps(const struct bundle *bundle, const char *path);
