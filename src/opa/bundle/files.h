/* Inside of bundle/: the files of a bundle in memory, and the steps that
 * reading one takes. */
#pragma once

#include "opa/bundle/bundle.h"

enum bundle_kind {
	BUNDLE_OTHER, /* counted, not kept unless all are */
	BUNDLE_REGO,
	BUNDLE_JSON,
	BUNDLE_YAML,
	BUNDLE_MANIFEST,
	BUNDLE_SIGNATURES,
	BUNDLE_PATCH,
};

struct bundle_file {
	const char *path; /* relative, checked */
	enum bundle_kind kind;
	struct str content;
};

struct bundle_files {
	struct arena *arena;
	const char *const *ignore; /* as in struct bundle_how */
	size_t n_ignore;
	bool all; /* keep others and hidden ones too: they are signed */
	bool links; /* follow them to files */
	const char *where; /* the path that was given, for errors; or NULL */
	const char *root; /* of a directory: its manifest's, below that */
	VEC(struct bundle_file) list; /* in the arena */
	struct map paths; /* all that were seen */
	size_t bytes;
};

void bundle_files_fini(struct bundle_files *files);

/* Checks the path, the number of files, and that it is new. `*ret_path` is
 * the path without "./" in front, in the arena. */
MUST_CHECK enum err bundle_files_begin(struct bundle_files *files,
    const char *path, const char **ret_path, struct diag *diag);
/* Would `more` bytes be too many, for a file that has `len` already? Counts
 * them if not. */
MUST_CHECK enum err bundle_files_grow(struct bundle_files *files,
    const char *path, size_t len, size_t more, struct diag *diag);
/* Keeps (a copy of) the content if the path is one that bundles use. */
void bundle_files_add(struct bundle_files *files, const char *path,
    struct str content);
enum bundle_kind bundle_kind_of(const char *path);
/* Is it of no interest in a directory, as .git is? */
bool bundle_is_hidden(const char *name);
/* The order in which directories are walked: each with all below it before the
 * next name. */
int bundle_walk_cmp(const char *a, const char *b);
/* Leaves out what was kept to be verified only. */
void bundle_files_settle(struct bundle_files *files);

/* archive.c */
MUST_CHECK enum err bundle_unpack(struct bundle_files *files, struct str bytes,
    struct diag *diag);
MUST_CHECK enum err bundle_pack(const struct bundle_files *files,
    struct buf *out, struct diag *diag);

/* dir.c: the regular files of the folder with .manifest, at `path` or below it
 * (`files->root`): what lies above is not read. There may be one such folder.
 * Hidden files but .manifest and .signatures.json are left out. A link is
 * refused unless it is of no interest, or to be followed to a file. */
MUST_CHECK enum err bundle_walk(struct bundle_files *files, const char *path,
    struct diag *diag);

/* manifest.c: everything of `ret` but sources and data. */
MUST_CHECK enum err bundle_manifest_read(const struct bundle_files *files,
    struct bundle *ret, struct diag *diag);
/* The version that the manifest gives a source, and whether it does: v1 where it
 * is silent. `globs` keeps the patterns. */
MUST_CHECK enum err bundle_version_of(const struct bundle *bundle,
    struct rego_globs *globs, const char *path, enum rego_version *ret,
    bool *ret_stated, struct diag *diag);

/* digest.c: appends the hash of a file in hexadecimal, as signatures have it.
 * Documents are hashed by what they say, whatever their layout. `alg` is as
 * "SHA-256". */
MUST_CHECK enum err bundle_digest(struct arena *arena,
    const struct bundle_file *file, struct str alg, struct buf *out,
    struct diag *diag);

/* verify.c: are these the files that were signed? `verifier` may be NULL: then
 * a bundle with a signature is refused. */
MUST_CHECK enum err bundle_verify(const struct bundle_files *files,
    const struct bundle_verifier *verifier, struct diag *diag);

/* sign.c: appends .signatures.json for the files, in their order; of it
 * itself there is no hash. It names its format, as `opa build` does and
 * `opa sign` does not, with `plugin`. */
MUST_CHECK enum err bundle_signatures(const struct bundle_files *files,
    bool plugin, const struct bundle_signer *signer, struct buf *out,
    struct diag *diag);

/* patch.c: the operations of a delta bundle; UNDEF where it is none. */
MUST_CHECK enum err bundle_patch_read(const struct bundle_files *files,
    struct bundle *bundle, struct diag *diag);

/* data.c */
MUST_CHECK enum err bundle_data_read(const struct bundle_files *files,
    struct bundle *bundle, struct diag *diag);
