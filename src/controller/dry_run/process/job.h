/* One job of the dry-run process: all that it needs except for blobs and metrics, which it asks
 * for. dry_run.c and plan/effects_input.c prepare jobs. */
#pragma once

#include "controller/dry_run/rule_conflicts.h"
#include "controller/dry_run/rule_counts.h"
#include "decision/policy/policy_cache.h"

enum {
	/* Steps bound the work. This only ends a run whose result would come too late, and is
	 * the default timeout of a push. A client's shorter timeout takes precedence. */
	DRY_RUN_S_MAX = 60,
};

enum dry_run_kind {
	DRY_RUN_BUNDLE,
	DRY_RUN_DOCUMENT,
	DRY_RUN_SPEC,
	DRY_RUN_SIZE, /* A size_change against the rules. */
	DRY_RUN_EFFECTS, /* plan/effects.h */
};

struct rollout_bundles { /* All zeros is empty. */
	VEC(struct catalog_bundle) list;
};

/* The layers that give the verdict on some objects, as they are active or under a rollout. */
struct dry_run_variant {
	/* The innermost layer. It is the scope of the change, or a region in a change of "*". */
	struct scope scope;
	const struct catalog_bundle
	    *rollout; /* One of the job's, or NULL for the active versions. */
	bool is_affected; /* Otherwise the change affects only inner layers. */
};

/* A target or circuit on both sides of a change. Only in DRY_RUN_EFFECTS can a side be
 * undefined. */
struct dry_run_rows {
	struct value sides[SIDES];
	bool is_edited; /* The sides differ. */
	bool is_new; /* Another part of the change creates it. */
};

struct dry_run_job {
	enum dry_run_kind kind;
	struct scope scope;
	int64_t now_ns, period_ns;
	uint64_t work_ms; /* DRY_RUN_EFFECTS evaluates no further object after this time. */
	int first_hidden_level; /* The innermost whose source the caller may not see. */
	struct catalog catalogs[SIDES];
	struct rollout_bundles rollouts;
	bool changes_bundle, changes_policy; /* The catalogs differ in a bundle, or in any entry. */
	VEC(struct dry_run_variant) variants; /* The active one of `scope` is the first. */
	VEC(struct scope) inner_readers; /* The namespaces that may read a changed document. */
	bool is_unchanged; /* The bundle is already active, so only its matches are counted. */
	bool creates_object; /* As `is_new` in struct spec_change. */
	VEC(struct dry_run_rows) rows[2]; /* By enum row_object. */
	struct value circuits; /* The rows of all circuits that can affect a target. */
	struct value queried, peaks; /* As in struct dry_run_options. */
	struct size_change size;
	/* The other members of budgets. In DRY_RUN_EFFECTS, those that the caller may read have a
	 * row. */
	struct budget_peers peers;
};

/* Sets `changes_bundle` and `changes_policy` from the catalogs. */
void dry_run_job_compare_catalogs(struct dry_run_job *job);

/* Appends the job as MessagePack, without the query results of other targets. */
void dry_run_job_encode(const struct dry_run_job *job, struct buf *out);

/* Decodes a result of dry_run_job_encode() into `arena`. */
void dry_run_job_decode(struct arena *arena, struct str bytes, struct dry_run_job *ret);

enum { OBSERVED_BORROWED = 3 + GRAPH_SLOW_MAX };

/* Lists the addresses of the strings in `observed`. */
void observed_borrowed(struct pipeline_observed *observed, struct str *ret[OBSERVED_BORROWED]);
