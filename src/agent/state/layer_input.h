/* What one layer of the policy is compiled from: a scope's bundle, and the documents that it reads.
 * Call the functions on the event loop thread. */
#pragma once

#include "agent/state/policy_files.h"
#include "agent/state/state_cache.h"
#include "api/catalog.h"
#include "opa/bundle/document_refs.h"

struct listed_document {
	struct catalog_document entry;
	uint64_t hash; /* Of the scope, the path and the digest. */
	uint64_t key_hash; /* Of the scope and the path. */
};

/* The bundles and the documents that a state cache names. */
struct policy_listing {
	VEC(struct catalog_bundle) bundles;
	VEC(struct listed_document) documents;
};

/* Returns the listing in `arena`. It borrows nothing. */
struct policy_listing policy_listing_read(const struct state_cache *cache, struct arena *arena);

/* Returns a number that changes with the version of `bundle` and the documents that it reads.
 * `refs` are those of its rules, or NULL if they are not known yet. */
uint64_t layer_input_id(const struct policy_listing *listing, const struct catalog_bundle *bundle,
    const struct document_refs *refs);

/* Returns the bytes of all documents that the scope of `bundle` sees. */
uint64_t layer_input_visible_bytes(const struct policy_listing *listing,
    const struct catalog_bundle *bundle);

/* As `refs`, this selects every document, whatever the rules refer to. */
extern const struct document_refs layer_input_all_documents;

struct layer_input {
	struct arena *arena; /* Owns this struct. */
	uint64_t id;
	struct catalog_bundle bundle;
	VEC(struct policy_file *) files; /* The archive, and then the documents that it reads. */
	struct policy_listing read; /* Has only those documents, without hashes. */
	uint64_t external_bytes; /* Of those documents. */
	struct document_refs refs;
	bool has_refs; /* `refs` are those of its rules. */
	bool has_all_documents; /* They are layer_input_all_documents instead. */
	bool needs_refs; /* Without them, it is unknown which documents are missing in `files`. */
	bool is_compiled;
	bool is_restored; /* It is from last_good.h, so the state's listing does not apply. */
};

/* Returns a new input, which counts as a user of its files, and borrows nothing else. */
struct layer_input *layer_input_new(const struct policy_listing *listing,
    const struct catalog_bundle *bundle, const struct document_refs *refs,
    struct policy_files *files);

/* Returns the input's bundle and the documents that its scope sees, in `arena`. The result borrows
 * from both arguments. An input does not keep it, because a region can have a thousand layers. */
struct catalog layer_input_catalog(const struct layer_input *input,
    const struct policy_listing *listing, struct arena *arena);

/* Returns the references of `input` if it has them, and has the archive of `bundle`. Otherwise, or
 * if `input` is NULL, returns NULL. */
const struct document_refs *layer_input_refs(const struct layer_input *input,
    const struct catalog_bundle *bundle);

/* Records that a policy holds the compiled input, and stores the files. */
void layer_input_set_compiled(struct layer_input *input, struct policy_files *files);

/* Accepts NULL. */
void layer_input_free(struct layer_input *input);
