/* Dry run of a changed bundle, document or spec against live input, before it takes effect. */
#pragma once

#include "controller/admission/document_readers.h"
#include "controller/admission/process/runner.h"
#include "controller/admission/service.h"
#include "opa/bundle/bundle.h"
#include "storage/state/data_history.h"

/* An edit of a target or circuit, or a new circuit. */
struct spec_change {
	enum row_object kind;
	struct value row; /* before the edit */
	struct value spec; /* after it */
	bool is_new; /* Only harm to the calls in the window counts. */
};

struct dry_run_options {
	const struct bundle_service *service;
	/* The scope of the bundle or the document, or the namespace of the spec's object. */
	struct scope scope;
	/* The change is a bundle with the digest of its archive, the removal of the scope's bundle,
	 * a document, which has no digest if it is deleted, or a spec. */
	const struct bundle *bundle;
	const char *sha256;
	bool has_active_files; /* The bundle has them under another digest. */
	bool removes_bundle;
	const struct catalog_document *document;
	const struct spec_change *spec;
	struct str content; /* The archive of the bundle, or the JSON text of the document. */
	const struct document_readers *readers; /* of the document */
	/* Instead of a comparison, this fails if it contradicts an active rule of `scope`, or of
	 * an outer scope. */
	const struct size_change *size;
	struct value peaks; /* from the dry run of the previous change, or undefined */
	struct request *request; /* gives the deadline and receives notes; may be NULL */
	/* The latest Prometheus results, in the format of tick.queried. */
	struct value queried;
};

struct dry_run_result {
	/* Failed if the change would collapse a target, open a circuit, break an evaluation
	 * or make an outage worse. Inconclusive if that cannot be ruled out. */
	enum row_verdict verdict;
	struct str reason; /* empty if it passed */
	bool may_pass_later; /* It is inconclusive for lack of metrics or time. */
	struct str settings; /* the changed settings, by object; may be empty */
	struct value findings; /* a wire_dry_run, or undefined if there is nothing to report */
	/* From rule_counts_list(), or undefined. It is empty if there are rules, and a document
	 * changes the matches of none. */
	struct value rules;
	/* A limit ends through an error (rule_errors.h) or an absence (vanished_limits.h). */
	bool breaks_limit;
	bool harms_member; /* The new division of a budget is a reason for the verdict. */
	struct str
	    hints; /* on the names in the spec of a size_change (spec_hints.h); may be empty */
	enum scope_level conflict_level; /* The outermost whose rule a size_change contradicts. */
	bool needs_peers; /* A size_change alters a claim on a budget. */
	struct value
	    budget_uses; /* As `uses` in struct budget_peers; undefined after a conflict. */
	/* The bundle's settings make a rule of an outer scope fail, which would end its limits. No
	 * approval can allow that. */
	bool breaks_outer_rule;
	/* The sizes that targets had before this and other recent changes shrank them, or
	 * undefined. They expose a collapse in several steps. */
	struct value peaks;
};

/* Compares the decisions before and after the change for every affected target and circuit in its
 * scope. In the change of an outer scope, a namespace's rules can clear a finding, but cause none.
 * The result is allocated in `arena`. Blocks; call on a worker. */
struct dry_run_result dry_run(const struct dry_run_options *options, struct arena *arena);

/* Appends, in `arena`, the version that each rollout of a scope that overlaps `scope` may put in
 * control at any moment: its candidate, or its baseline during the watch. A baseline has no digest
 * if the scope had no bundle. */
[[nodiscard]] enum err rollout_bundles_read(struct state_view *view, struct scope scope,
    struct arena *arena, struct rollout_bundles *rollouts, struct diag *diag);

/* Returns true if `scope` or an outer one has a bundle. Cheap enough for the event loop. */
bool scope_is_under_bundle(struct state_view *view, struct scope scope, struct arena *arena);

/* Returns true if an edit in the namespace `scope` is known to pass without reading a bundle. Cheap
 * enough for the event loop. dry_run() also passes it. */
bool dry_run_is_needless(struct state_view *view, struct scope scope,
    const struct spec_change *edit, struct arena *arena);

/* Fails the request of a change that did not pass with ERR_HELD. The first line of the message
 * is the remedy for a user of `regent`, and the findings follow. */
void dry_run_refuse(struct request *request, const struct dry_run_result *result);

/* Moves `approve` from the arguments of a command to their `note`. Returns true if it was set. */
bool dry_run_take_approval(struct arena *arena, struct value *args);

/* Moves `planned` from the arguments of a command to their `note`. Returns true if it was set. Such
 * a write leads to a state that only lasts until the next one, so it skips the holds that its
 * author could approve. Unlike an approval, that has no effect on the object or its rollout. */
bool dry_run_take_planned(struct arena *arena, struct value *args);

/* Returns the stored `row` with the spec to which a dry run compares the new `spec`, in `arena`.
 * That is `spec` itself for a rollback, and if the policy will not set the size. */
struct value spec_baseline_row(struct arena *arena, struct value row, struct value spec);
