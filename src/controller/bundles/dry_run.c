/* Dry run: evaluates the policy before and after a change of its bundle, of a document
 * or of a spec, on the current metrics of each target and circuit. It catches what tests
 * miss, such as an absent metric, a wrong type or a sixth of the replicas.
 *
 * It runs in a forked sandbox process, with a copy-on-write snapshot of the
 * windows. The mutex is held only during the fork, so neither ticks nor the
 * event loop wait for the evaluation. */
#include "controller/bundles/dry_run.h"

#include "base/region_key.h"
#include "controller/bundles/dry_run_findings.h"
#include "controller/bundles/internal.h"
#include "controller/replica/eval_inputs.h"
#include "daemon/sandbox.h"

enum {
	/* Steps bound the work. This only ends a run whose result would come too late, and is
	 * the default timeout of a push. A client's shorter timeout takes precedence. */
	DRY_RUN_S_MAX = 60,
};

#define APPROVAL_ARGS(FIELD) \
	FIELD(approve, STR, OPTIONAL, "reason to apply a change that would be held") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
WIRE_STRUCT(approval_args, APPROVAL_ARGS)

/* A policy that the change affects, and the objects that it decides. */
struct affected_policy {
	struct row_active active;
	const struct bundle *bundles[SIDES]; /* NULL for the built-in policy */
	struct value externals[SIDES];
	struct value targets, circuits;
	bool is_unchanged; /* as in struct dry_run_object */
	bool is_active; /* It is neither the candidate nor the baseline of a rollout. */
};

struct dry_run_objects {
	VEC(struct dry_run_object) list;
	VEC(struct rule_counts *) counts;
	struct map counts_by_bundle; /* by digest, because regions share the default one */
};

struct dry_run_ctx {
	const struct dry_run_options *options;
	struct arena *arena;
	unsigned ms;
	struct map bundles; /* digest -> struct bundle, because regions share the default one */
	struct value circuits; /* rows of all regions */
	VEC(struct affected_policy) policies;
	bool has_rules; /* An active bundle has rules, even if the change cannot affect them. */
};

static struct value
error_findings(struct arena *arena, enum row_verdict verdict, const char *error)
{
	return wire_object(arena,
	    WIRE_FIELDS(dry_run, .error = value_string_c(arena_strdup(arena, error)),
		.verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict),
		.reason = value_string_c(arena_printf(arena, "the dry run did not finish: %s",
		    error))));
}

/* Evaluation, in the sandbox */

/* The policy is NULL if the bundle does not compile with these documents. */
static struct policy_active
compile(const struct dry_run_ctx *ctx, const struct affected_policy *affected, int side)
{
	struct rego_errors errors = { .arena = ctx->arena };
	struct policy *policy = NULL;

	if (affected->bundles[side] != NULL) {
		struct bundle with = bundle_with_external(ctx->arena, affected->bundles[side],
		    affected->externals[side]);

		IGNORE_RESULT(policy_new(&with, &policy, &errors, NULL));
	}
	return (struct policy_active){ .policy = policy,
		.version = affected->active.version,
		.activation = affected->active.activation };
}

/* Returns the counts for the matches of a policy, or NULL if they are not shown. */
static struct rule_counts *
find_counts(const struct dry_run_ctx *ctx, const struct affected_policy *p,
    const struct policy_active *versions, struct dry_run_objects *objects)
{
	bool is_document = ctx->options->document != NULL;
	struct str digest = p->active.sha256.len != 0 ? p->active.sha256 : STR("built-in");
	struct rule_counts *counts = map_get(&objects->counts_by_bundle, digest);

	if (ctx->options->spec != NULL || (is_document && !p->is_active))
		return NULL;
	if (counts == NULL) {
		counts = rule_counts_new(ctx->arena, versions, is_document);
		map_put(&objects->counts_by_bundle, digest, counts);
		avec_push(ctx->arena, &objects->counts, counts);
	}
	return counts;
}

static void
add_objects(const struct dry_run_ctx *ctx, enum row_object kind, const struct affected_policy *p,
    const struct policy_active *versions, struct dry_run_objects *objects)
{
	const struct spec_change *edit = ctx->options->spec;
	struct rule_counts *counts = find_counts(ctx, p, versions, objects);
	struct value rows = kind == ROW_TARGET ? p->targets : p->circuits;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct dry_run_object object = { kind, { rows.items[i], rows.items[i] }, versions,
			p->is_unchanged, counts };

		if (edit != NULL)
			object.rows[AFTER] = value_object_with(ctx->arena, rows.items[i],
			    value_string_c("spec"), edit->spec);
		avec_push(ctx->arena, &objects->list, object);
	}
}

static struct value
evaluate_size(const struct dry_run_ctx *ctx, struct tick *tick)
{
	const struct size_change *change = ctx->options->size;
	const struct pipeline_observed observed =
	    windows_get_observed(ctx->options->service->windows, change->key);
	const char *conflict;

	tick->active = compile(ctx, &ctx->policies.items[0], BEFORE);
	conflict = rule_conflict_find(change, tick, &observed, ctx->arena);
	return wire_object(ctx->arena,
	    WIRE_FIELDS(dry_run, .reason = wire_text_c(conflict),
		.verdict = row_enum_value(ROW_ENUM_verdict,
		    conflict == NULL ? ROW_VERDICT_PASSED : ROW_VERDICT_FAILED)));
}

static struct value
evaluate_all(const struct dry_run_ctx *ctx)
{
	const struct bundle_service *service = ctx->options->service;
	struct tick tick = tick_init(windows_store(service->windows), latest_tick_ns(0),
	    (int64_t)service->rt->config->scale_ms * NS_PER_MS, NULL);
	struct dry_run_objects objects = { 0 };
	struct rule_rows rules = { 0 };
	struct value output;

	tick.queried = ctx->options->queried;
	pipeline_tick_circuits(&tick, ctx->arena, ctx->circuits);
	tick.scratch = arena_new();
	if (ctx->options->size != NULL)
		return OBJECT(ctx->arena, { "findings", evaluate_size(ctx, &tick) });
	for (size_t i = 0; i < ctx->policies.n; i++) {
		const struct affected_policy *p = &ctx->policies.items[i];
		struct policy_active *versions = arena_array(ctx->arena, SIDES, sizeof(*versions));

		versions[BEFORE] = compile(ctx, p, BEFORE);
		versions[AFTER] = ctx->options->spec != NULL ? versions[BEFORE] :
							       compile(ctx, p, AFTER);
		if (ctx->options->spec == NULL && versions[AFTER].policy == NULL)
			return OBJECT(ctx->arena,
			    { "findings",
				error_findings(ctx->arena, ROW_VERDICT_FAILED,
				    "the policy would not compile") });
		add_objects(ctx, ROW_TARGET, p, versions, &objects);
		add_objects(ctx, ROW_CIRCUIT, p, versions, &objects);
	}
	output = dry_run_findings(ctx->options, &tick, objects.list.items, objects.list.n);
	for (size_t i = 0; i < objects.counts.n; i++)
		rule_counts_list(objects.counts.items[i], ctx->arena, &rules);
	return value_object_with(ctx->arena, output, value_string_c("rules"),
	    value_array(rules.list.items, rules.list.n));
}

static void
sandbox_main(void *data, struct buf *out)
{
	value_to_json(evaluate_all(data), JSON_COMPACT, out);
}

/* Preparation */

static enum err
load_bundle(struct dry_run_ctx *ctx, struct state_view *view, struct str sha256,
    const struct bundle **ret, struct diag *diag)
{
	struct bundle *bundle = map_get(&ctx->bundles, sha256);
	enum err e = OK;

	if (bundle == NULL) {
		bundle = arena_zalloc(ctx->arena, sizeof(*bundle));
		IGNORE_RESULT(map_put(&ctx->bundles, sha256, bundle));
		e = stored_bundle_read(view, VIEW_KEEP, sha256, ctx->arena, bundle, diag);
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

/* Returns false if no policy names data.external or indexes `data` with a variable. */
static bool
may_read_documents(const struct bundle *bundle)
{
	return mentions(bundle, "external") || mentions(bundle, "data[");
}

/* Returns false if no policy names a rule of `kinds`, which is a mask of RULE_BIT(). */
static bool
may_have_rules(const struct bundle *bundle, unsigned kinds)
{
	for (int kind = 0; kind < RULE__COUNT; kind++)
		if ((kinds & RULE_BIT(kind)) != 0 && mentions(bundle, rule_kinds[kind].name))
			return mentions(bundle, "rules") || mentions(bundle, "teams");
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

/* Returns false if the change cannot alter a result of the bundle's policy, or of the
 * built-in one if `bundle` is NULL. That one reads neither documents nor labels. */
static bool
may_affect(const struct dry_run_ctx *ctx, const struct bundle *bundle)
{
	const struct size_change *size = ctx->options->size;

	if (size != NULL)
		return may_have_rules(bundle,
		    value_defined(size->spec) ? RULE_LIMITS : RULE_BIT(RULE_AT_MOST));
	if (ctx->options->document != NULL)
		return may_read_documents(bundle);
	if (ctx->options->spec == NULL || !changes_only_labels(ctx->arena, ctx->options->spec))
		return true;
	for (size_t i = 0; bundle != NULL && i < bundle->n_policies; i++)
		if (source_may_read_labels(bundle->sources[i].text))
			return true;
	return false;
}

bool
region_has_bundle(struct state_view *view, struct str region, struct arena *arena)
{
	struct value active;

	return state_active(view, region, arena, &active, NULL) != ERR_NOTFOUND;
}

bool
dry_run_is_needless(struct state_view *view, struct str region, const struct spec_change *edit,
    struct arena *arena)
{
	return changes_only_labels(arena, edit) && !region_has_bundle(view, region, arena);
}

/* Reads the objects that the change may affect. */
static enum err
read_objects(const struct dry_run_ctx *ctx, struct state_view *view, struct str region,
    struct affected_policy *p, struct diag *diag)
{
	const struct spec_change *edit = ctx->options->spec;
	enum err e;

	if (ctx->options->size != NULL) {
		p->targets = value_array(&ctx->options->size->row, 1);
		return OK;
	}
	if (edit != NULL) {
		p->targets = value_array(&edit->row, edit->kind == ROW_TARGET);
		p->circuits = value_array(&edit->row, edit->kind == ROW_CIRCUIT);
		return OK;
	}
	e = table_read_all(view, STATE_TABLE_TARGET, region, ctx->arena, &p->targets, diag);
	return e != OK ?
	    e :
	    table_read_all(view, STATE_TABLE_CIRCUIT, region, ctx->arena, &p->circuits, diag);
}

/* Adds the policy of the stored bundle `sha256`, or the built-in one if that is empty,
 * unless the change cannot affect it. */
static enum err
add_policy(struct dry_run_ctx *ctx, struct state_view *view, struct str region,
    const struct row_active *active, struct str sha256, struct diag *diag)
{
	const struct data_change *document = ctx->options->document;
	struct affected_policy p = { .active = *active,
		.is_active = str_eq(sha256, active->sha256) };
	char digest[SHA256_HEX_SIZE];
	enum err e = sha256.len == 0 ? OK :
				       load_bundle(ctx, view, sha256, &p.bundles[BEFORE], diag);

	ctx->has_rules |= e == OK && p.is_active && may_have_rules(p.bundles[BEFORE], ~0U);
	if (e != OK || !may_affect(ctx, p.bundles[BEFORE]))
		return e;
	p.is_unchanged = ctx->options->bundle != NULL && str_eq_c(sha256, ctx->options->sha256);
	if (p.is_unchanged && !may_have_rules(ctx->options->bundle, ~0U))
		return OK;
	e = read_objects(ctx, view, region, &p, diag);
	if (e != OK || p.targets.len + p.circuits.len == 0)
		return e;
	e = state_external(view, region, ctx->arena, &p.externals[BEFORE], digest, diag);
	p.externals[AFTER] = p.externals[BEFORE];
	p.bundles[AFTER] = ctx->options->bundle != NULL ? ctx->options->bundle : p.bundles[BEFORE];
	if (e == OK && document != NULL) {
		e = state_external_after(view, region, document, ctx->arena, &p.externals[AFTER],
		    diag);
		if (e == ERR_NOTFOUND ||
		    (e == OK && value_eq(p.externals[BEFORE], p.externals[AFTER])))
			return OK;
	}
	avec_push(ctx->arena, &ctx->policies, p);
	return e;
}

static enum err
add_region(struct dry_run_ctx *ctx, struct state_view *view, struct str region, struct diag *diag)
{
	const struct dry_run_options *options = ctx->options;
	struct value row = VALUE_UNDEF;
	struct row_version baseline;
	struct row_active active;
	enum err e = state_active(view, region, ctx->arena, &row, diag);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	row_active_read(row, &active);
	/* A bundle for "*" applies only where a region has none of its own. */
	if (options->bundle != NULL && str_eq_c(options->region, "*") &&
	    str_eq(active.region, region))
		return OK;
	e = add_policy(ctx, view, region, &active, active.sha256, diag);
	if (e != OK || options->bundle != NULL || options->size != NULL)
		return e;
	if (state_rollout_in_progress(&active.rollout))
		return add_policy(ctx, view, region, &active, active.rollout.sha256, diag);
	if (!state_rollout_is_watching(&active.rollout))
		return OK;
	/* The watch may reactivate the baseline at any moment. */
	e = state_rollback_version(view, &active, active.rollout.baseline, ctx->arena, &baseline,
	    diag);
	return e == OK ? add_policy(ctx, view, region, &active, baseline.sha256, diag) : e;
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
read_circuits(struct dry_run_ctx *ctx, struct state_view *view, struct diag *diag)
{
	const struct spec_change *edit = ctx->options->spec;
	struct str region = ctx->options->size != NULL ? ctx->options->region : STR("");

	if (edit != NULL && edit->kind == ROW_CIRCUIT)
		return OK;
	if (edit != NULL && !has_remote_circuit(edit->spec, ctx->options->region) &&
	    !has_remote_circuit(wire_get(edit->row, "spec"), ctx->options->region))
		region = ctx->options->region;
	return table_read_all(view, STATE_TABLE_CIRCUIT, region, ctx->arena, &ctx->circuits, diag);
}

static enum err
load_inputs(struct dry_run_ctx *ctx, struct diag *diag)
{
	struct value one = value_string(ctx->options->region), regions = value_array(&one, 1);
	struct state_view *view;
	enum err e = replica_open_view(ctx->options->service->replica, &view, diag);

	if (e != OK)
		return e;
	state_view_ignore_stops(view);
	if (str_eq_c(ctx->options->region, "*"))
		e = state_regions(view, ctx->arena, &regions, diag);
	for (uint32_t i = 0; e == OK && i < regions.len; i++)
		e = add_region(ctx, view, value_str(regions.items[i]), diag);
	/* Rules are listed even if there is no object for them to match. */
	if (ctx->policies.n == 0 && may_have_rules(ctx->options->bundle, ~0U))
		avec_push(ctx->arena, &ctx->policies,
		    ((struct affected_policy){ .bundles[AFTER] = ctx->options->bundle }));
	if (e == OK && ctx->policies.n != 0)
		e = read_circuits(ctx, view, diag);
	state_view_close(view);
	return e;
}

/* Running the sandbox */

static enum err
run_sandbox(struct dry_run_ctx *ctx, struct arena *arena, struct dry_run_result *ret,
    struct diag *diag)
{
	const struct sandbox_limits limits = {
		.wall_ms = ctx->ms, .cpu_s = DRY_RUN_S_MAX, .nice = SANDBOX_NICE_BACKGROUND
	};
	enum sandbox_result end = SANDBOX_DEADLOCKED;
	struct value parsed = VALUE_UNDEF;
	struct dry_run_output done;
	struct buf output = { 0 };
	enum err e = OK;

	for (int i = 0; e == OK && i < SANDBOX_ATTEMPTS && end == SANDBOX_DEADLOCKED; i++) {
		struct sandbox sandbox;

		buf_clear(&output);
		windows_lock(ctx->options->service->windows);
		e = sandbox_fork(&sandbox, sandbox_main, ctx, &limits, diag);
		windows_unlock(ctx->options->service->windows);
		if (e == OK)
			end = sandbox_wait(&sandbox, &output);
	}
	if (end == SANDBOX_DONE)
		e = value_from_json(arena, buf_str(&output), NULL, &parsed, diag);
	buf_fini(&output);
	if (e != OK)
		return e;
	if (end != SANDBOX_DONE)
		return err_set(diag, ERR_LIMIT,
		    end == SANDBOX_TIMED_OUT ?
			"the request timed out; repeat it, or raise --timeout" :
			"the CPU or memory limit was exceeded");
	dry_run_output_read(parsed, &done);
	ret->findings = done.findings;
	ret->peaks = done.peaks.len == 0 ? VALUE_UNDEF : done.peaks;
	ret->rules = done.rules.len == 0 ? VALUE_UNDEF : done.rules;
	ret->settings = done.settings;
	ret->may_pass_later = done.may_pass_later;
	ret->breaks_limit = done.breaks_limit;
	if (done.errors.len != 0 && ctx->options->request != NULL)
		request_add_note(ctx->options->request, STR_FMT, STR_ARG(done.errors));
	if (done.errors.len != 0)
		log_warn("dry run found errors: region=" STR_FMT " error=" STR_FMT,
		    STR_ARG(ctx->options->region), STR_ARG(done.errors));
	return OK;
}

struct dry_run_result
dry_run(const struct dry_run_options *options, struct arena *arena)
{
	struct dry_run_ctx ctx = {
		.options = options, .arena = arena_new(), .ms = DRY_RUN_S_MAX * 1000
	};
	struct dry_run_result result = { .verdict = ROW_VERDICT_PASSED };
	struct wire_dry_run findings;
	struct diag diag = { 0 };
	int verdict;

	if (options->request != NULL)
		ctx.ms = MIN(ctx.ms, request_remaining_ms(options->request) * 3 / 4 + 1);
	if (load_inputs(&ctx, &diag) != OK ||
	    (ctx.policies.n != 0 && run_sandbox(&ctx, arena, &result, &diag) != OK)) {
		result.findings = error_findings(arena, ROW_VERDICT_INCONCLUSIVE, diag.text);
		result.may_pass_later = true;
	}
	map_fini(&ctx.bundles);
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
	    findings.error.len == 0 && findings.skipped == 0)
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

struct value
spec_with_field_of(struct arena *arena, struct value spec, const char *name, struct value other)
{
	return value_defined(wire_get(other, name)) ?
	    value_object_with(arena, spec, value_string_c(name), wire_get(other, name)) :
	    value_object_without(arena, spec, value_string_c(name));
}
