/* Runs a backtest inside the replay process. */
#include "controller/replay/sandbox_backtest.h"

#include "controller/admission/namespace_bundle.h"
#include "decision/backtest/result.h"

#define CATALOG_ENTRY(FIELD) \
	FIELD(scope, STR, REQUIRED, "of the bundle or the document") \
	FIELD(sha256, STR, REQUIRED, "of its blob") \
	FIELD(version, U64, OPTIONAL, "of a bundle") \
	FIELD(activation, U64, OPTIONAL, "of a bundle") \
	FIELD(is_document, BOOL, OPTIONAL, "it is no bundle") \
	FIELD(path, STR, OPTIONAL, "of a document") \
	FIELD(is_stale, BOOL, OPTIONAL, "of a document")
WIRE_STRUCT(catalog_entry, CATALOG_ENTRY)

/* Objects */

static struct value
all_targets(struct arena *arena, const struct backtest_setup *setup)
{
	const struct value lists[] = { setup->targets, setup->bystanders, setup->hidden };
	VEC(struct value) all = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		for (uint32_t k = 0; k < lists[i].len; k++)
			avec_push(arena, &all, lists[i].items[k]);
	return value_array(all.items, all.n);
}

static void
set_bystanders(struct backtest *backtest, struct value rows, bool is_hidden)
{
	for (uint32_t i = 0; i < rows.len; i++)
		backtest_set_bystander(backtest, wire_str_or(rows.items[i], "key", STR("")),
		    is_hidden);
}

enum err
sandbox_backtest_create(struct sandbox_backtest *run, struct str frame)
{
	struct backtest_setup *setup = &run->setup;
	struct value value;
	enum err e = value_from_msgpack(run->arena, str_copy(run->arena, frame),
	    &msgpack_limits_default, &value, run->diag);

	if (e != OK)
		return e;
	backtest_setup_read(value, setup);
	row_rollout_read(setup->rollout, &run->rollout);
	e = backtest_new(&(struct backtest_options){ .from_s = setup->from_s,
			     .to_s = setup->to_s,
			     .period_s = (unsigned)setup->period_s,
			     .should_continue = run->should_continue,
			     .divides_budgets = setup->divides_budgets,
			     .bystander_decisions = setup->bystander_decisions,
			     .change_decisions = setup->change_decisions,
			     .rules = run->rollout.rules,
			     .sampled = setup->sampled },
	    all_targets(run->arena, setup), &run->backtest, run->diag);
	if (e == OK)
		e = backtest_add_circuits(run->backtest, setup->circuits, run->diag);
	if (e != OK)
		return e;
	set_bystanders(run->backtest, setup->bystanders, false);
	set_bystanders(run->backtest, setup->hidden, true);
	for (uint32_t i = 0; i < setup->edited_targets.len; i++)
		backtest_edit(run->backtest, ROW_TARGET, setup->edited_targets.items[i]);
	for (uint32_t i = 0; i < setup->edited_circuits.len; i++)
		backtest_edit(run->backtest, ROW_CIRCUIT, setup->edited_circuits.items[i]);
	return OK;
}

/* Layers */

static struct catalog
read_catalog(struct arena *arena, struct value entries)
{
	struct catalog catalog = { 0 };

	for (uint32_t i = 0; i < entries.len; i++) {
		struct catalog_entry entry;

		catalog_entry_read(entries.items[i], &entry);
		if (entry.is_document)
			avec_push(arena, &catalog.documents,
			    ((struct catalog_document){ scope_parse(entry.scope), entry.path,
				entry.sha256, entry.is_stale }));
		else
			avec_push(arena, &catalog.bundles,
			    ((struct catalog_bundle){ scope_parse(entry.scope), entry.version,
				entry.activation, entry.sha256 }));
	}
	return catalog;
}

/* Reads the candidate of a namespace, within the limits that a push would have. */
static enum err
read_namespace_bundle(struct sandbox_backtest *run, struct str sha256, struct bundle *ret)
{
	struct blob_reader reader = blob_set_reader(run->blobs);
	struct buf archive = { 0 };
	enum err e = reader.read(reader.data, sha256, &archive, run->diag);

	if (e == OK)
		e = namespace_bundle_check_archive(buf_str(&archive), run->diag);
	if (e == OK)
		e = bundle_read_archive(run->arena, buf_str(&archive), ret, run->diag);
	buf_fini(&archive);
	return e != OK ? e : namespace_bundle_check_sources(ret, run->diag);
}

/* Compiles the bundles that apply to `scope`. The caller frees the result. */
static struct policy *
compile(struct sandbox_backtest *run, const struct catalog *catalog, struct scope scope)
{
	struct policy_cache *cache = policy_cache_new();
	struct policy *policy = policy_cache_get(cache, catalog, scope,
	    blob_set_reader(run->blobs));

	policy_cache_free(cache);
	return policy;
}

/* Reports only the errors of the candidate itself, because those of an outer layer may quote it. */
static enum err
check_candidate(struct sandbox_backtest *run, const struct catalog *catalog, struct scope scope)
{
	enum scope_level level = scope_level(scope);
	const struct policy_layer *layer;
	struct policy *policy;
	struct bundle bundle;
	enum err e = OK;

	if (level == LEVEL_NAMESPACE)
		e = read_namespace_bundle(run, catalog_find_bundle(catalog, scope)->sha256,
		    &bundle);
	if (e != OK)
		return e;
	policy = compile(run, catalog, scope);
	layer = policy_layer(policy, level);
	if (layer->error != NULL)
		e = err_set(run->diag, ERR_INVAL, "cannot load the candidate: %s", layer->error);
	else if (level == LEVEL_NAMESPACE)
		e = namespace_bundle_check_packages(&bundle, layer->rego, run->diag);
	policy_free(policy);
	return e;
}

/* Returns why the scope's own bundle in `catalog` cannot be loaded, or NULL. */
static const char *
load_error(struct sandbox_backtest *run, const struct catalog *catalog, struct scope scope)
{
	struct policy *policy = compile(run, catalog, scope);
	const struct policy_layer *layer = policy_layer(policy, scope_level(scope));
	const char *error = layer == NULL || layer->error == NULL ?
	    NULL :
	    arena_strndup(run->arena, layer->error, strcspn(layer->error, "\n"));

	policy_free(policy);
	return error;
}

static void
check_rollout(struct sandbox_backtest *run, const struct backtest_layers *layers)
{
	const char *error = load_error(run, layers->candidate, layers->scope);

	if (error != NULL)
		run->verdict = (struct backtest_verdict){ .verdict = ROW_VERDICT_FAILED,
			.reason = arena_printf(run->arena, "it does not compile: %s", error) };
	else if (load_error(run, layers->baseline, layers->scope) != NULL)
		run->verdict = (struct backtest_verdict){ .verdict = ROW_VERDICT_INCONCLUSIVE,
			.reason = "the active version does not compile" };
	run->has_ended = run->verdict.reason != NULL;
}

/* Compiles the policies, once the history is complete. */
static enum err
begin(struct sandbox_backtest *run)
{
	struct value checked = run->setup.checked;
	struct catalog baseline, candidate;
	const struct backtest_layers layers = { .scope = scope_parse(run->setup.scope),
		.baseline = &baseline,
		.candidate = &candidate,
		.reader = blob_set_reader(run->blobs) };
	enum err e = OK;

	if (run->has_begun)
		return OK;
	run->has_begun = true;
	baseline = read_catalog(run->arena, run->setup.baseline);
	candidate = read_catalog(run->arena, run->setup.candidate);
	for (uint32_t i = 0; e == OK && i < checked.len; i++)
		e = check_candidate(run, &candidate, scope_parse(value_str(checked.items[i])));
	if (run->rollout.known)
		check_rollout(run, &layers);
	if (e == OK && !run->has_ended)
		backtest_begin_layers(run->backtest, &layers);
	return e;
}

/* Frames. A fault of the stored history must not stop a rollout, which is judged on the rest. */

enum err
sandbox_backtest_add_history(struct sandbox_backtest *run, struct value row)
{
	enum err e = backtest_add_history(run->backtest, row, run->diag);

	return run->rollout.known ? OK : e;
}

enum err
sandbox_backtest_add_metrics(struct sandbox_backtest *run, struct str blocks)
{
	enum err e = begin(run);

	if (e != OK || run->has_ended)
		return e;
	e = backtest_add_metrics(run->backtest, blocks, run->diag);
	run->has_ended = e != OK;
	return run->rollout.known ? OK : e;
}

bool
sandbox_backtest_wants_frames(const struct sandbox_backtest *run)
{
	return !run->has_ended && backtest_wants_input(run->backtest);
}

enum err
sandbox_backtest_finish(struct sandbox_backtest *run, struct buf *out)
{
	struct backtest_verdict *verdict = &run->verdict;
	struct arena *arena = run->arena;
	enum err e = begin(run);

	if (e != OK)
		return e;
	backtest_end(run->backtest);
	if (!run->rollout.known) {
		backtest_result_encode(run->backtest, value_defined(run->setup.circuits), out);
		return OK;
	}
	if (verdict->reason == NULL)
		backtest_judge(run->backtest, &run->rollout, arena, verdict);
	value_to_msgpack(ROW_WRITE(arena, rollout,
			     .comparison = policy_comparison_value(arena, &verdict->comparison),
			     .verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict->verdict),
			     .reason = wire_text_c(verdict->reason)),
	    out);
	return OK;
}
