/* Dry run: evaluates the policy before and after a change of its bundle, of a document
 * or of a spec, on the current metrics of each target and circuit. It catches what tests
 * miss, such as an absent metric, a wrong type or a sixth of the replicas.
 *
 * The verdict comes from the layers of "*" and of each object's region, whichever of them changes.
 * A team must not be able to hold or delay such a change, so the layers of namespaces are "inner":
 * a second pass adds them, within limits of its own. It clears the findings that do not occur under
 * them, and reports what only they cause in a note.
 *
 * This file prepares the job, which runs in another process (process/runner.h). If the change is a
 * part of a plan, the other parts apply too (plan/joint.h). */
#include "controller/admission/dry_run.h"

#include "api/row/scaling_spec.h"
#include "api/row/spec_edit.h"
#include "base/region_key.h"
#include "controller/dry_run/findings.h"
#include "controller/admission/dry_run_policies.h"
#include "controller/admission/internal.h"
#include "controller/admission/plan/joint.h"
#include "controller/replica/eval_inputs.h"
#include "controller/rpc/rbac.h"

#define APPROVAL_ARGS(FIELD) \
	FIELD(approve, STR, OPTIONAL, "reason to apply a change that would be held") \
	FIELD(planned, BOOL, OPTIONAL, "a step of a change whose plan has passed") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
WIRE_STRUCT(approval_args, APPROVAL_ARGS)

struct dry_run_ctx {
	const struct dry_run_options *options;
	struct joint_change *joint; /* may be NULL */
	struct arena *arena;
	struct dry_run_job job;
	struct map bundles; /* digest -> struct bundle, because the variants share most layers */
	struct map regions; /* the names of those that have variants of their own */
	bool needs_sandbox;
	bool has_rules; /* The scope's bundle has rules, even if the change cannot affect them. */
};

/* Preparation */

static enum err
load_bundle(struct dry_run_ctx *ctx, struct state_view *view, struct str sha256,
    const struct bundle **ret, struct diag *diag)
{
	struct bundle *bundle = map_get(&ctx->bundles, sha256);
	enum err e = OK;

	if (bundle == NULL) {
		const struct str *pending = ctx->joint == NULL ?
		    NULL :
		    map_get(&ctx->joint->blobs.blobs, sha256);

		bundle = arena_zalloc(ctx->arena, sizeof(*bundle));
		(void)map_put(&ctx->bundles, sha256, bundle);
		e = pending != NULL ?
		    bundle_read_archive(ctx->arena, *pending, bundle, diag) :
		    stored_bundle_read(view, VIEW_KEEP, sha256, ctx->arena, bundle, diag);
	}
	*ret = bundle;
	return e;
}

static bool
mentions(const struct bundle *bundle, const char *text)
{
	for (size_t i = 0; bundle != NULL && i < bundle->n_policies; i++)
		if (str_find(bundle->sources[i].text, str_from_c(text), 0) >= 0)
			return true;
	return false;
}

/* Returns false if no policy names a rule of `kinds`, which is a mask of RULE_BIT(). */
static bool
may_have_rules(const struct bundle *bundle, unsigned kinds)
{
	for (int kind = 0; kind < RULE__COUNT; kind++)
		if ((kinds & RULE_BIT(kind)) != 0 && mentions(bundle, rule_kinds[kind].name))
			return mentions(bundle, "rules");
	return false;
}

/* Returns false if the text neither names labels, nor uses `input` except to read a field
 * that it names. */
static bool
source_may_read_labels(struct str text)
{
	const struct str input = STR("input"), get = STR("object.get(");
	ptrdiff_t at = -1;

	while ((at = str_find(text, input, (size_t)(at + 1))) >= 0) {
		struct str rest = str_from(text.p + at, text.len - (size_t)at);

		if (!str_starts_with(rest, STR("input.")) &&
		    !(str_ends_with(str_from(text.p, (size_t)at), get) &&
			str_starts_with(rest, STR("input, \""))))
			return true;
	}
	return str_find(text, STR("labels"), 0) >= 0;
}

static bool
changes_only_labels(struct arena *arena, const struct spec_change *edit)
{
	return value_eq(edit->spec,
	    spec_with_field_of(arena, wire_get(edit->row, "spec"), "labels", edit->spec));
}

/* Returns true if the change alters the documents that the bundle of `scope` can see. */
static bool
changes_documents_of(const struct dry_run_ctx *ctx, struct scope scope)
{
	return !str_eq(catalog_document_list(ctx->arena, &ctx->job.catalogs[BEFORE], scope),
	    catalog_document_list(ctx->arena, &ctx->job.catalogs[AFTER], scope));
}

/* Returns false if a document, a size or new labels cannot alter a result of one layer. */
static bool
may_affect_layer(const struct dry_run_ctx *ctx, struct scope scope, const struct bundle *bundle)
{
	const struct dry_run_options *options = ctx->options;

	if (options->size != NULL && size_change_may_get_hints(options->size) &&
	    may_have_rules(bundle, ~0U) &&
	    (mentions(bundle, "labels") || mentions(bundle, "parameters")))
		return true;
	if (options->size != NULL && scope_level(scope) == LEVEL_NAMESPACE)
		return may_have_rules(bundle, RULE_BIT(RULE_BUDGET));
	if (options->size != NULL)
		return may_have_rules(bundle,
		    value_defined(options->size->spec) ?
			RULE_LIMITS :
			RULE_BIT(RULE_AT_MOST) | RULE_BIT(RULE_BUDGET));
	if (options->document != NULL)
		return document_use_in(bundle, options->document->path) != DOCUMENT_UNREAD &&
		    changes_documents_of(ctx, scope);
	for (size_t i = 0; i < bundle->n_policies; i++)
		if (source_may_read_labels(bundle->sources[i].text))
			return true;
	return false;
}

/* Sets variant->is_affected. The built-in policy reads neither documents nor labels. */
static enum err
check_variant(struct dry_run_ctx *ctx, struct state_view *view, struct dry_run_variant *variant,
    struct diag *diag)
{
	const struct dry_run_options *options = ctx->options;
	const int innermost = (int)scope_level(variant->scope);
	/* A bundle never reads the documents of an inner scope. */
	const int outermost = options->document != NULL ? (int)scope_level(options->scope) :
							  LEVEL_GLOBAL;

	if (options->bundle != NULL || options->removes_bundle) {
		variant->is_affected = !ctx->job.is_unchanged ||
		    (variant->rollout == NULL && may_have_rules(options->bundle, ~0U));
		return OK;
	}
	variant->is_affected = options->spec != NULL &&
	    (ctx->job.changes_policy || !changes_only_labels(ctx->arena, options->spec));
	for (int level = innermost; !variant->is_affected && level <= outermost; level++) {
		const struct scope scope = scope_outer(variant->scope, (enum scope_level)level);
		const struct catalog_bundle *stored = variant->rollout;
		const struct bundle *bundle;
		enum err e;

		if (stored == NULL || !scope_eq(stored->scope, scope))
			stored = catalog_find_bundle(&ctx->job.catalogs[BEFORE], scope);
		if (stored == NULL || stored->sha256.len == 0)
			continue;
		e = load_bundle(ctx, view, stored->sha256, &bundle, diag);
		if (e != OK)
			return e;
		ctx->has_rules |= variant->rollout == NULL && may_have_rules(bundle, ~0U);
		variant->is_affected = may_affect_layer(ctx, scope, bundle);
	}
	return OK;
}

/* Adds the active variant of `scope`, and one for each rollout of one of its layers. */
static void
add_variants(struct dry_run_ctx *ctx, struct scope scope)
{
	const struct rollout_bundles *rollouts = &ctx->job.rollouts;

	avec_push(ctx->arena, &ctx->job.variants, (struct dry_run_variant){ scope });
	for (size_t i = 0; i < rollouts->list.n; i++)
		if (scope_contains(rollouts->list.items[i].scope, scope))
			avec_push(ctx->arena, &ctx->job.variants,
			    ((struct dry_run_variant){ scope, &rollouts->list.items[i] }));
}

/* Adds the variants of each region that has one of the `n` bundles, unless it already has them. */
static void
add_region_variants(struct dry_run_ctx *ctx, const struct catalog_bundle bundles[], size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (scope_level(bundles[i].scope) == LEVEL_REGION &&
		    map_put(&ctx->regions, bundles[i].scope.region, ctx) == NULL)
			add_variants(ctx, bundles[i].scope);
}

/* Lists the variants. Sets *ret_is_affected if the change affects any of them. */
static enum err
list_variants(struct dry_run_ctx *ctx, struct state_view *view, bool *ret_is_affected,
    struct diag *diag)
{
	const struct rollout_bundles *rollouts = &ctx->job.rollouts;
	const struct catalog *catalog = ctx->job.catalogs;
	const struct catalog_bundle *active = catalog_find_bundle(&catalog[BEFORE],
	    ctx->options->scope);
	enum err e = OK;

	ctx->job.is_unchanged = ctx->options->bundle != NULL && active != NULL &&
	    (ctx->options->has_active_files || str_eq_c(active->sha256, ctx->options->sha256));
	add_variants(ctx, ctx->options->scope);
	if (scope_level(ctx->options->scope) == LEVEL_GLOBAL && ctx->options->size == NULL) {
		for (int side = 0; side < SIDES; side++)
			add_region_variants(ctx, catalog[side].bundles.items,
			    catalog[side].bundles.n);
		add_region_variants(ctx, rollouts->list.items, rollouts->list.n);
	}
	*ret_is_affected = false;
	for (size_t i = 0; e == OK && i < ctx->job.variants.n; i++) {
		e = check_variant(ctx, view, &ctx->job.variants.items[i], diag);
		*ret_is_affected |= ctx->job.variants.items[i].is_affected;
	}
	return e;
}

bool
scope_is_under_bundle(struct state_view *view, struct scope scope, struct arena *arena)
{
	struct value row;

	for (int level = (int)scope_level(scope); level < SCOPE_LEVELS; level++)
		if (state_get_in_scope(view, STATE_TABLE_ACTIVE,
			scope_outer(scope, (enum scope_level)level), STR(""), arena, &row,
			NULL) != ERR_NOTFOUND)
			return true;
	return false;
}

bool
dry_run_is_needless(struct state_view *view, struct scope scope, const struct spec_change *edit,
    struct arena *arena)
{
	return changes_only_labels(arena, edit) && !scope_is_under_bundle(view, scope, arena);
}

/* Adds an object. `spec` is its new one, or undefined. */
static void
add_object(struct dry_run_ctx *ctx, struct value row, struct value spec, bool is_new)
{
	const bool is_circuit = region_key_is_circuit(value_str(wire_get(row, "key")));
	struct dry_run_rows rows = { { row, row }, .is_new = is_new };

	rows.is_edited = value_defined(spec) && !value_eq(spec, wire_get(row, "spec"));
	if (rows.is_edited)
		rows.sides[AFTER] = value_object_with(ctx->arena, row, value_string_c("spec"),
		    spec);
	avec_push(ctx->arena, &ctx->job.rows[is_circuit ? ROW_CIRCUIT : ROW_TARGET], rows);
}

static void
add_row(void *data, struct value row, struct arena *scratch)
{
	struct dry_run_ctx *ctx = data;

	UNUSED(scratch);
	if (joint_find_edit(ctx->joint, value_str(wire_get(row, "key"))) == NULL)
		add_object(ctx, value_copy(ctx->arena, row), VALUE_UNDEF, false);
}

static void
add_joint_edits(struct dry_run_ctx *ctx, struct scope scope)
{
	const struct joint_edit *edit;

	for (size_t i = 0; (edit = joint_next_edit(ctx->joint, &i)) != NULL;) {
		const struct change *change = edit->change;

		if (change->deletes || !scope_contains(scope, change->scope))
			continue;
		if (value_defined(edit->rows[BEFORE]))
			add_object(ctx,
			    spec_baseline_row(ctx->arena, edit->rows[BEFORE], change->spec),
			    change->spec, false);
		else
			add_object(ctx, edit->rows[AFTER], VALUE_UNDEF, true);
	}
}

/* Reads the objects of `scope` that the change may affect. */
static enum err
read_objects(struct dry_run_ctx *ctx, struct state_view *view, struct scope scope,
    struct diag *diag)
{
	const struct dry_run_options *options = ctx->options;
	const struct state_list_query query = { .space = scope.namespace,
		.region = scope_level(scope) == LEVEL_GLOBAL ? STR("") : scope.region };
	enum err e = OK;

	if (options->spec != NULL) {
		add_object(ctx, options->spec->row, options->spec->spec, false);
	} else if (options->size == NULL) {
		add_joint_edits(ctx, scope);
		e = table_scan_part(view, STATE_TABLE_TARGET, query, NULL, add_row, ctx, diag);
		if (e == OK)
			e = table_scan_part(view, STATE_TABLE_CIRCUIT, query, NULL, add_row, ctx,
			    diag);
	}
	/* Rules are listed even if there is no object for them to match. */
	ctx->needs_sandbox = ctx->job.rows[ROW_TARGET].n + ctx->job.rows[ROW_CIRCUIT].n != 0 ||
	    options->size != NULL || may_have_rules(options->bundle, ~0U);
	return e;
}

/* Reads only the objects of the namespaces whose bundles may read the changed document. */
static enum err
read_objects_of_readers(struct dry_run_ctx *ctx, struct state_view *view, struct diag *diag)
{
	const struct document_readers *readers = ctx->options->readers;
	struct map read = { 0 }; /* the texts of scopes */
	enum err e = OK;

	for (size_t i = 0; e == OK && i < readers->inner.n; i++) {
		const struct scope scope = readers->inner.items[i];

		if (map_put(&read, str_from_c(scope_text(ctx->arena, scope)), ctx) == NULL &&
		    changes_documents_of(ctx, scope))
			e = read_objects(ctx, view, scope, diag);
	}
	map_fini(&read);
	return e;
}

/* Returns true if the `depends_on` of a spec has a circuit outside `region`. */
static bool
has_remote_circuit(struct value spec, struct str region)
{
	struct value keys = wire_get(spec, "depends_on");

	for (uint32_t i = 0; keys.tag == VALUE_ARRAY && i < keys.len; i++) {
		struct str key = value_str(keys.items[i]);

		if (region_key_is_circuit(key) && !str_eq(region_key_region(key), region))
			return true;
	}
	return false;
}

/* Reads the circuits whose state can affect a target: those of its region, and its
 * dependencies. A bulk edit would otherwise read all circuits for each object. */
static enum err
read_circuits(struct dry_run_ctx *ctx, struct state_view *view, struct scope own, struct diag *diag)
{
	const struct spec_change *edit = ctx->options->spec;
	struct str region = ctx->options->size != NULL ? own.region : STR("");

	if (edit != NULL && edit->kind == ROW_CIRCUIT)
		return OK;
	if (edit != NULL && !has_remote_circuit(edit->spec, own.region) &&
	    !has_remote_circuit(wire_get(edit->row, "spec"), own.region))
		region = own.region;
	return table_read_all(view, STATE_TABLE_CIRCUIT, region, ctx->arena, &ctx->job.circuits,
	    diag);
}

/* Gives the peers the specs that the other parts of the change have for them. */
static void
edit_budget_peers(struct dry_run_ctx *ctx, struct scope scope)
{
	struct budget_peers *peers = &ctx->job.peers;
	const struct joint_edit *edit;
	size_t n = 0;

	for (size_t i = 0; i < peers->list.n; i++)
		if (joint_find_edit(ctx->joint, peers->list.items[i].key) == NULL)
			peers->list.items[n++] = peers->list.items[i];
	peers->list.n = n;
	for (size_t i = 0; (edit = joint_next_edit(ctx->joint, &i)) != NULL;) {
		const struct change *change = edit->change;

		if (change->kind == CHANGE_TARGET && !change->deletes &&
		    scope_contains(scope, change->scope) &&
		    !str_eq(change->name, ctx->options->size->key))
			avec_push(ctx->arena, &peers->list,
			    ((struct budget_peer){ change->name, .row = edit->rows[AFTER] }));
	}
}

/* Reads the other members of the budgets that the target of a size_change may be in. */
static enum err
read_budget_peers(struct dry_run_ctx *ctx, struct state_view *view, struct scope own,
    struct diag *diag)
{
	for (int level = LEVEL_GLOBAL; level >= (int)scope_level(ctx->options->scope); level--) {
		const struct catalog_bundle *stored =
		    catalog_find_bundle(&ctx->job.catalogs[BEFORE],
			scope_outer(own, (enum scope_level)level));
		const struct bundle *bundle = NULL;
		enum err e = stored == NULL ? OK :
					      load_bundle(ctx, view, stored->sha256, &bundle, diag);

		if (e != OK)
			return e;
		if (may_have_rules(bundle, RULE_BIT(RULE_BUDGET))) {
			const struct scope members = level == LEVEL_NAMESPACE ?
			    own :
			    REGION_SCOPE(own.region);

			e = budget_peers_read(view, members, ctx->options->size->key, ctx->arena,
			    &ctx->job.peers, diag);
			edit_budget_peers(ctx, members);
			return e;
		}
	}
	return OK;
}

static enum err
load_inputs(struct dry_run_ctx *ctx, struct diag *diag)
{
	const struct dry_run_options *options = ctx->options;
	const struct scope scope = options->size != NULL ? scope_parse(options->size->key) :
							   options->scope;
	struct state_view *view;
	bool is_affected = false;
	enum err e = replica_open_view(options->service->replica, &view, diag);

	if (e != OK)
		return e;
	state_view_ignore_stops(view);
	e = dry_run_policies_read(&ctx->job, options, view, scope, ctx->arena, diag);
	if (e == OK)
		e = list_variants(ctx, view, &is_affected, diag);
	if (e == OK && is_affected)
		e = read_objects(ctx, view, scope, diag);
	else if (e == OK && options->readers != NULL)
		e = read_objects_of_readers(ctx, view, diag);
	if (e == OK && ctx->needs_sandbox)
		e = read_circuits(ctx, view, scope, diag);
	if (e == OK && ctx->needs_sandbox && options->size != NULL && options->size->reads_peers)
		e = read_budget_peers(ctx, view, scope, diag);
	state_view_close(view);
	return e;
}

/* Running the sandbox */

static void
add_note(const struct dry_run_ctx *ctx, struct str text)
{
	if (text.len != 0 && ctx->options->request != NULL)
		request_add_note(ctx->options->request, STR_FMT, STR_ARG(text));
}

static void
read_output(const struct dry_run_ctx *ctx, struct value output, struct dry_run_result *ret)
{
	struct dry_run_output done;

	dry_run_output_read(output, &done);
	ret->findings = done.findings;
	ret->peaks = done.peaks.len == 0 ? VALUE_UNDEF : done.peaks;
	ret->rules = done.rules.len == 0 ? VALUE_UNDEF : done.rules;
	ret->settings = done.settings;
	ret->may_pass_later = done.may_pass_later;
	ret->needs_peers = done.needs_peers;
	ret->budget_uses = done.budget_uses.len == 0 ? VALUE_UNDEF : done.budget_uses;
	ret->breaks_limit = done.breaks_limit;
	ret->harms_member = done.harms_member;
	ret->breaks_outer_rule = done.breaks_outer_rule;
	ret->conflict_level = (enum scope_level)done.conflict_level;
	ret->hints = done.hints;
	add_note(ctx, done.errors);
	add_note(ctx, done.untested);
	add_note(ctx, done.left);
	add_note(ctx, done.overruled);
	add_note(ctx, done.inner);
	if (done.errors.len != 0 && !request_is_preview(ctx->options->request))
		log_warn("dry run found errors: scope=" SCOPE_FMT " error=" STR_FMT,
		    SCOPE_ARG(ctx->options->scope), STR_ARG(done.errors));
}

static enum err
run_sandbox(struct dry_run_ctx *ctx, struct arena *arena, struct dry_run_result *ret,
    struct diag *diag)
{
	const struct dry_run_options *options = ctx->options;
	struct blob_set blobs = { .arena = ctx->arena };
	struct dry_run_call call = { options->service, options->request, &ctx->job, &blobs };
	struct value output;
	enum err e;

	if (ctx->joint != NULL) {
		call.pending = &ctx->joint->blobs;
	} else if (options->content.len != 0) {
		blob_set_add(&blobs,
		    options->bundle != NULL ? str_from_c(options->sha256) :
					      options->document->sha256,
		    options->content);
	}
	e = dry_run_process_run(&call, arena, &output, diag);
	blob_set_fini(&blobs);
	if (e == OK)
		read_output(ctx, output, ret);
	return e;
}

static struct dry_run_job
job_for(const struct dry_run_options *options, struct arena *arena)
{
	const struct request *request = options->request;
	struct dry_run_job job = { .kind = DRY_RUN_BUNDLE,
		.scope = options->scope,
		.first_hidden_level = request == NULL ? SCOPE_LEVELS :
							(int)rbac_outermost_level(request) + 1,
		.queried = options->queried,
		.peaks = options->peaks };

	if (options->size != NULL) {
		job.kind = DRY_RUN_SIZE;
		job.size = *options->size;
	} else if (options->spec != NULL) {
		job.kind = DRY_RUN_SPEC;
		job.creates_object = options->spec->is_new;
	} else if (options->document != NULL) {
		job.kind = DRY_RUN_DOCUMENT;
		for (size_t i = 0; i < options->readers->inner.n; i++)
			avec_push(arena, &job.inner_readers, options->readers->inner.items[i]);
	}
	return job;
}

struct dry_run_result
dry_run(const struct dry_run_options *options, struct arena *arena)
{
	struct dry_run_ctx ctx = { options, request_joint(options->request), arena_new() };
	struct dry_run_result result = { .verdict = ROW_VERDICT_PASSED };
	struct wire_dry_run findings;
	struct diag diag = { 0 };
	int verdict;

	MUST(options->bundle == NULL || options->content.len != 0);
	ctx.job = job_for(options, ctx.arena);
	if (load_inputs(&ctx, &diag) != OK ||
	    (ctx.needs_sandbox && run_sandbox(&ctx, arena, &result, &diag) != OK)) {
		result.findings = dry_run_error_findings(arena, ROW_VERDICT_INCONCLUSIVE,
		    diag.text);
		result.may_pass_later = true;
	}
	map_fini(&ctx.bundles);
	map_fini(&ctx.regions);
	arena_free(ctx.arena);
	wire_dry_run_read(result.findings, &findings);
	if (row_enum_parse(ROW_ENUM_verdict, findings.verdict, &verdict))
		result.verdict = (enum row_verdict)verdict;
	result.reason = findings.reason;
	result.may_pass_later &= result.verdict == ROW_VERDICT_INCONCLUSIVE;
	if (findings.unstressed != 0 && options->request != NULL)
		request_add_note(options->request,
		    "the stress tests cover the most affected objects, and leave out %llu",
		    (unsigned long long)findings.unstressed);
	if (options->document != NULL && ctx.has_rules && result.rules.len == 0 &&
	    options->readers->inner.n == 0 && findings.error.len == 0 && findings.skipped == 0)
		result.rules = value_array(NULL, 0);
	if (result.rules.len > RULE_COUNTS_LISTED_MAX && options->request != NULL) {
		request_add_note(options->request, "the matches of %u more rules are not listed",
		    result.rules.len - RULE_COUNTS_LISTED_MAX);
		result.rules = value_array(result.rules.items, RULE_COUNTS_LISTED_MAX);
	}
	if (result.settings.len != 0 && options->request != NULL && options->spec == NULL)
		request_add_note(options->request, "changed settings of " STR_FMT,
		    STR_ARG(result.settings));
	if (result.verdict == ROW_VERDICT_PASSED && findings.differences.len == 0)
		result.findings = VALUE_UNDEF;
	return result;
}

void
dry_run_refuse(struct request *request, const struct dry_run_result *result)
{
	if (request->joint != NULL)
		request->joint->outcome.hold = result->reason;
	request_fail_text(request, ERR_HELD,
	    arena_printf(request->arena,
		"the change is held and has no effect: to apply it, repeat the command with "
		"--approve REASON\n" STR_FMT "%s" STR_FMT,
		STR_ARG(result->reason), result->settings.len == 0 ? "" : "\nChanged settings of ",
		STR_ARG(result->settings)));
}

bool
dry_run_take_approval(struct arena *arena, struct value *args)
{
	struct approval_args given;

	approval_args_read(*args, &given);
	*args = value_object_without(arena, *args, value_string_c("approve"));
	if (given.approve.len == 0)
		return false;
	*args = value_object_with(arena, *args, value_string_c("note"),
	    value_string_c(arena_printf(arena, STR_FMT "%sapproved: " STR_FMT, STR_ARG(given.note),
		given.note.len == 0 ? "" : "; ", STR_ARG(given.approve))));
	return true;
}

bool
dry_run_take_planned(struct arena *arena, struct value *args)
{
	struct approval_args given;

	approval_args_read(*args, &given);
	*args = value_object_without(arena, *args, value_string_c("planned"));
	if (given.planned)
		*args = value_object_with(arena, *args, value_string_c("note"),
		    value_string_c(arena_printf(arena,
			STR_FMT "%snot held, as a step of a planned change", STR_ARG(given.note),
			given.note.len == 0 ? "" : "; ")));
	return given.planned;
}

/* These fields say who acts and on which metrics, or set the size past the policy. Both sides of
 * the dry run get their new values. */
static const char *const neutral_fields[] = { SPEC_FIELD(target, min), SPEC_FIELD(target, max),
	SPEC_FIELD(target, replicas), SPEC_FIELD(target, paused), SPEC_FIELD(target, mode),
	SPEC_FIELD(target, service), SPEC_FIELD(target, actuator), SPEC_FIELD(target, hook_timeout),
	SPEC_FIELD(target, agents), SPEC_FIELD(circuit, zone) };

struct value
spec_baseline_row(struct arena *arena, struct value row, struct value spec)
{
	struct value baseline = wire_get(row, "spec");
	struct row_target_spec target = { 0 };

	if (!region_key_is_circuit(value_str(wire_get(row, "key"))))
		row_target_spec_read(spec, &target);
	if (state_spec_is_rollback(row, spec, clock_wall_ns()) ||
	    !scaling_spec_is_enforced(&target) || scaling_spec_is_paused(&target))
		baseline = spec;
	for (size_t i = 0; i < ARRAY_LEN(neutral_fields); i++)
		baseline = spec_with_field_of(arena, baseline, neutral_fields[i], spec);
	return value_object_with(arena, row, value_string_c("spec"), baseline);
}
