/* Keeps an analysis for each live rollout, and gives each object to one of them. */
#include "controller/rollout/live.h"

#include "base/region_key.h"
#include "controller/replica/eval_inputs.h"
#include "storage/state/rollout.h"

/* The policy of a namespace, in which the rollout's layer has the version that is not active. */
struct other_policy {
	struct policy *policy; /* NULL without any bundle */
	char catalog_digest[SHA256_HEX_SIZE]; /* of the catalog that it was built from */
	char scope[]; /* REGION/NAMESPACE */
};

struct live_rollout {
	struct live_rollouts *set;
	struct rollout_analysis *analysis;
	struct arena *arena; /* holds `active` and `other` */
	struct row_active active;
	/* The bundle that is not active: the candidate, or in the watch the baseline. It has no
	 * digest if the scope had no bundle. */
	struct catalog_bundle other;
	struct map policies; /* REGION/NAMESPACE -> struct other_policy */
	uint64_t snapshot; /* the last one that had the rollout */
	bool is_paused;
	char scope[];
};

struct live_rollouts {
	struct policy_cache *cache;
	struct map by_scope; /* scope as text -> struct live_rollout */
	uint64_t snapshot;
};

/* Life cycle */

struct live_rollouts *
live_rollouts_new(struct policy_cache *cache)
{
	struct live_rollouts *set = mem_zalloc(sizeof(*set));

	set->cache = cache;
	return set;
}

static void
free_policies(struct live_rollout *rollout)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&rollout->policies, &i)) != NULL;) {
		struct other_policy *other = entry->data;

		policy_free(other->policy);
		mem_free(other);
	}
	map_fini(&rollout->policies);
}

static void
rollout_free(struct live_rollout *rollout)
{
	rollout_analysis_free(rollout->analysis);
	free_policies(rollout);
	arena_free(rollout->arena);
	mem_free(rollout);
}

void
live_rollouts_free(struct live_rollouts *set)
{
	struct map_entry *entry;

	if (set == NULL)
		return;
	for (size_t i = 0; (entry = map_next(&set->by_scope, &i)) != NULL;)
		rollout_free(entry->data);
	map_fini(&set->by_scope);
	mem_free(set);
}

/* Who has an object */

/* Returns the rollout of the scope of `level` that contains the namespace or region `scope`. */
static struct live_rollout *
rollout_at(const struct live_rollouts *set, struct str scope, int level)
{
	if (level == LEVEL_GLOBAL)
		return map_get(&set->by_scope, STR("*"));
	return map_get(&set->by_scope, level == LEVEL_REGION ? region_key_region(scope) : scope);
}

struct live_rollout *
live_rollouts_find(const struct live_rollouts *set, struct str key)
{
	for (int level = LEVEL_NAMESPACE; set->by_scope.n != 0 && level < SCOPE_LEVELS; level++) {
		struct live_rollout *rollout = rollout_at(set, region_key_scope(key), level);

		if (rollout != NULL && !rollout->is_paused)
			return rollout;
	}
	return NULL;
}

struct scope
live_rollout_scope(const struct live_rollout *rollout)
{
	return SCOPE_OF(rollout->active);
}

static bool
is_paused(const struct live_rollout *rollout)
{
	for (int level = (int)scope_level(live_rollout_scope(rollout)) + 1; level < SCOPE_LEVELS;
	    level++) {
		const struct live_rollout *outer = rollout_at(rollout->set,
		    str_from_c(rollout->scope), level);

		if (outer != NULL && state_rollout_pauses_inner(&outer->active.rollout))
			return true;
	}
	return false;
}

struct live_rollout *
live_rollouts_next(const struct live_rollouts *set, size_t *position)
{
	struct map_entry *entry;

	while ((entry = map_next(&set->by_scope, position)) != NULL)
		if (!((const struct live_rollout *)entry->data)->is_paused)
			return entry->data;
	return NULL;
}

/* Reading the rollouts */

static struct live_rollout *
get_rollout(struct live_rollouts *set, struct str scope)
{
	struct live_rollout *rollout = map_get(&set->by_scope, scope);

	if (rollout == NULL) {
		rollout = mem_zalloc(sizeof(*rollout) + scope.len + 1);
		memcpy(rollout->scope, scope.p, scope.len);
		rollout->set = set;
		rollout->analysis = rollout_analysis_new();
		(void)map_put(&set->by_scope, str_from_c(rollout->scope), rollout);
	}
	return rollout;
}

struct reading {
	struct live_rollouts *set;
	struct state_view *view;
};

static void
read_row(void *data, struct value row, struct arena *arena)
{
	const struct reading *reading = data;
	struct live_rollout *rollout;
	struct catalog_bundle other;
	struct row_active active;

	row_active_read(row, &active);
	if (!state_rollout_pauses_inner(&active.rollout) &&
	    !state_rollout_is_watching(&active.rollout))
		return;
	rollout = get_rollout(reading->set, str_from_c(scope_text(arena, SCOPE_OF(active))));
	rollout->snapshot = reading->set->snapshot;
	arena_free(rollout->arena);
	rollout->arena = arena_new();
	row_active_read(value_copy(rollout->arena, row), &rollout->active);
	other = rollout_other_bundle(reading->view, &rollout->active, rollout->arena);
	if (other.activation != rollout->other.activation ||
	    other.version != rollout->other.version)
		free_policies(rollout);
	rollout->other = other;
}

static void
remove_ended(struct live_rollouts *set)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&set->by_scope, &i)) != NULL;) {
		struct live_rollout *rollout = entry->data;

		if (rollout->snapshot == set->snapshot)
			continue;
		(void)map_delete(&set->by_scope, entry->key);
		rollout_free(rollout);
	}
}

/* The namespaces share the stress tests that one region may run at a tick. Otherwise many teams
 * that start together would delay it. */
static void
sync_analyses(struct live_rollouts *set)
{
	struct live_rollout *rollout;
	struct map_entry *entry;
	unsigned n_namespaces = 0;

	for (size_t i = 0; (entry = map_next(&set->by_scope, &i)) != NULL;) {
		rollout = entry->data;
		rollout->is_paused = is_paused(rollout);
		n_namespaces += !rollout->is_paused && rollout->active.namespace.len != 0 &&
		    state_rollout_in_progress(&rollout->active.rollout);
	}
	for (size_t i = 0; (rollout = live_rollouts_next(set, &i)) != NULL;) {
		enum scope_level level = scope_level(live_rollout_scope(rollout));

		rollout_analysis_sync(rollout->analysis, &rollout->active.rollout, level,
		    level == LEVEL_NAMESPACE ? MAX(n_namespaces, 1u) : 1);
	}
}

/* After a failure to read, the last rollouts stay in place. The state machine drops their
 * outdated decisions and verdicts. */
void
live_rollouts_sync(struct live_rollouts *set, struct state_view *view, uint64_t snapshot)
{
	const struct state_list_query all = { .with_namespaces = true };
	struct diag diag = { 0 };

	if (set->snapshot == snapshot)
		return;
	set->snapshot = snapshot;
	if (table_scan_part(view, STATE_TABLE_ACTIVE, all, NULL, read_row,
		&(struct reading){ set, view }, &diag) == OK)
		remove_ended(set);
	else
		log_error("cannot read rollouts: error=%s", diag.text);
	sync_analyses(set);
}

/* The second policy */

static struct policy *
build_other_policy(const struct live_rollout *rollout, const struct catalog *catalog,
    struct scope scope, struct state_view *view)
{
	struct arena *arena = arena_new();
	struct catalog changed = catalog_copy(arena, catalog);
	struct policy *policy;

	catalog_set_bundle(arena, &changed, rollout->other);
	policy = policy_cache_get(rollout->set->cache, &changed, scope, stored_blob_reader(view));
	arena_free(arena);
	return policy;
}

static const struct policy *
get_other_policy(struct live_rollout *rollout, const struct rollout_catalog *catalog,
    struct str key)
{
	struct str scope = region_key_scope(key);
	struct other_policy *other = map_get(&rollout->policies, scope);
	struct policy *policy;

	if (other == NULL) {
		other = mem_zalloc(sizeof(*other) + scope.len + 1);
		memcpy(other->scope, scope.p, scope.len);
		(void)map_put(&rollout->policies, str_from_c(other->scope), other);
	}
	if (strcmp(other->catalog_digest, catalog->digest) == 0)
		return other->policy;
	memcpy(other->catalog_digest, catalog->digest, sizeof(other->catalog_digest));
	policy = build_other_policy(rollout, catalog->catalog, scope_parse(key), catalog->view);
	policy_free(other->policy);
	other->policy = policy;
	return policy;
}

size_t
live_rollouts_policies(struct live_rollouts *set, const struct rollout_catalog *catalog,
    struct str key, const struct policy *ret[SCOPE_LEVELS])
{
	size_t n = 0;

	for (int level = LEVEL_NAMESPACE; set->by_scope.n != 0 && level < SCOPE_LEVELS; level++) {
		struct live_rollout *rollout = rollout_at(set, region_key_scope(key), level);

		if (rollout != NULL)
			ret[n++] = get_other_policy(rollout, catalog, key);
	}
	return n;
}

/* A tick */

void
live_rollout_begin(struct live_rollout *rollout, const struct rollout_catalog *catalog,
    struct rollout_subject subject, struct tick *tick)
{
	const struct row_rollout *row = &rollout->active.rollout;
	struct policy_active other = policy_as_active(get_other_policy(rollout, catalog,
	    subject.key));
	bool watching = state_rollout_is_watching(row);

	subject.baseline = watching ? other : tick->active;
	subject.candidate = watching ? tick->active : other;
	subject.treated = watching || state_rollout_controls(row, subject.key, subject.row);
	rollout_analysis_begin(rollout->analysis, &subject, tick);
}

void
live_rollouts_compare(struct live_rollouts *set, struct str key, const struct tick_result *result,
    struct tick *tick, struct arena *arena)
{
	struct live_rollout *owner = live_rollouts_find(set, key);
	bool in_effect;

	if (rollout_analysis_has_counted(owner->analysis, tick))
		return;
	in_effect = rollout_analysis_compare(owner->analysis, result, tick, arena);
	for (int level = LEVEL_NAMESPACE; level < SCOPE_LEVELS; level++) {
		struct live_rollout *rollout = rollout_at(set, region_key_scope(key), level);

		if (rollout != NULL && rollout != owner)
			rollout_analysis_skip(rollout->analysis, key, in_effect, tick);
	}
}

/* Returns the baseline of the rollout's own scope, whose `deny` rules judge it. Those of inner
 * scopes do not. The caller frees it. */
static struct policy *
get_judging_policy(const struct live_rollout *rollout, struct state_view *view)
{
	struct scope scope = live_rollout_scope(rollout);
	struct arena *arena = arena_new();
	struct policy *policy = NULL;
	struct catalog catalog;

	if (state_catalog(view, scope, arena, &catalog, NULL) == OK)
		policy = policy_cache_get(rollout->set->cache, &catalog, scope,
		    stored_blob_reader(view));
	arena_free(arena);
	return policy;
}

size_t
live_rollout_judge(struct live_rollout *rollout, struct state_view *view, const struct tick *tick,
    struct arena *arena, struct state_command ret[ROLLOUT_COMMANDS_MAX])
{
	const struct row_rollout *row = &rollout->active.rollout;
	struct rollout_judgment judgment;
	struct policy *rules;

	if (rollout_analysis_has_counted(rollout->analysis, tick))
		return 0;
	rules = state_rollout_is_watching(row) ? NULL : get_judging_policy(rollout, view);
	rollout_analysis_judge(rollout->analysis, rules, tick, arena, &judgment);
	policy_free(rules);
	rollout_check_judgment(view, &rollout->active, arena, &judgment);
	return rollout_build_commands(live_rollout_scope(rollout), row, &judgment, arena, ret);
}
