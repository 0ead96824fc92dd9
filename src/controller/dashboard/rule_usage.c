/* The rules of a region's active bundle, each with the objects that it affects now.
 *
 * A worker compiles the bundle, to list also the rules that match nothing. The event loop then
 * joins them with the latest tick results in the status cache. */
#include "controller/dashboard/internal.h"
#include "controller/replica/eval_inputs.h"

enum {
	OBJECTS_PER_RULE_MAX = 20, /* that are listed; the rest are counted */
	OBJECTS_MAX = 2 * RULES_MAX, /* of all rules, so that the response fits a message */
};

struct affected_object {
	const char *key, *effect;
	bool is_notable; /* The effect is not RULE_SATISFIED. */
};

struct rule_usage {
	struct affected_object *listed; /* notable ones first, and then by key */
	size_t n_listed, n_objects;
	const char *last_key; /* A rule can match several zones of one circuit. */
};

struct usage_job {
	struct request *request;
	struct row_active active;
	struct policy *policy; /* NULL if no bundle is active */
	struct rule_usage *usage; /* one for each rule */
	size_t listed_max; /* per rule */
	struct diag diag;
	enum err e;
};

static void
compile_bundle(void *data)
{
	struct usage_job *job = data;
	struct request *request = job->request;
	struct rego_errors errors = { .arena = request->arena };
	struct value row = VALUE_UNDEF;
	struct state_view *view;
	struct bundle bundle;

	job->e = replica_open_view(request->replica, &view, &job->diag);
	if (job->e != OK)
		return;
	IGNORE_RESULT(state_active(view, request->routing.region, request->arena, &row, NULL));
	row_active_read(row, &job->active);
	if (job->active.version == 0) {
		state_view_close(view);
		return;
	}
	job->e = stored_bundle_read(view, VIEW_CLOSE, job->active.sha256, request->arena, &bundle,
	    &job->diag);
	if (job->e == OK && policy_new(&bundle, &job->policy, &errors, &job->diag) != OK)
		job->e = err_set(&job->diag, ERR_SYNTAX, "cannot compile the active bundle");
}

static bool
precedes(const struct affected_object *a, const struct affected_object *b)
{
	return a->is_notable != b->is_notable ? a->is_notable : strcmp(a->key, b->key) < 0;
}

/* Counts the object for a rule, and inserts it into the rule's sorted list. */
static void
add_affected(struct usage_job *job, size_t rule, struct affected_object object)
{
	struct rule_usage *usage = &job->usage[rule];
	size_t i = usage->n_listed;

	if (object.key == usage->last_key)
		return;
	usage->last_key = object.key;
	if (usage->listed == NULL) /* The extra slot takes the object that drops out. */
		usage->listed = arena_array(job->request->arena, job->listed_max + 1,
		    sizeof(object));
	for (; i > 0 && precedes(&object, &usage->listed[i - 1]); i--)
		usage->listed[i] = usage->listed[i - 1];
	usage->listed[i] = object;
	usage->n_listed = MIN(usage->n_listed + 1, job->listed_max);
	usage->n_objects++;
}

static void
add_object(struct usage_job *job, const struct status_object *object)
{
	const struct rule_set *set = policy_rule_set(job->policy);
	const struct rule_facts *facts = &object->facts.rules;
	size_t failed = 0;

	for (size_t i = 0; i < facts->uses.n; i++) {
		const struct rule_use *use = &facts->uses.items[i];

		if (use->rule < set->rules.n)
			add_affected(job, use->rule,
			    (struct affected_object){ object->key, rule_effect_name(use->effect),
				use->effect != RULE_SATISFIED });
	}
	/* Both lists are sorted by package, so this is a merge join. */
	for (size_t i = 0; i < set->rules.n && failed < facts->failed_packages.n;) {
		int order = strcmp(set->rules.items[i].origin.package,
		    facts->failed_packages.items[failed]);

		if (order == 0)
			add_affected(job, i,
			    (struct affected_object){ object->key, "failed", true });
		if (order > 0)
			failed++;
		else
			i++;
	}
}

/* A canary's objects run another version, and other regions may share the bundle of `*`. */
static bool
is_included(const struct usage_job *job, const struct status_object *object)
{
	struct str region = job->request->routing.region;

	return object->facts.rules.activation == job->active.activation &&
	    object->facts.rules.version == job->active.version &&
	    (str_eq_c(region, "*") || str_eq(region, object->group->region)) &&
	    state_access_can_read(job->request->access, str_from_c(object->key));
}

static struct value
reason_value(struct arena *arena, struct str reason)
{
	if (reason.len > RULE_REASON_MAX)
		reason = str_from_c(arena_printf(arena, "%.*s...", RULE_REASON_MAX, reason.p));
	return reason.len == 0 ? VALUE_UNDEF : value_string(utf8_to_valid(arena, reason));
}

/* The value borrows from the policy and the status cache. */
static struct value
rule_value(struct arena *arena, const struct rule *rule, const struct rule_usage *usage)
{
	struct value *objects = arena_array(arena, usage->n_listed, sizeof(*objects));

	for (size_t i = 0; i < usage->n_listed; i++)
		objects[i] = OBJECT(arena, { "key", value_string_c(usage->listed[i].key) },
		    { "effect", value_string_c(usage->listed[i].effect) });
	return OBJECT(arena, { "kind", value_string_c(rule_kinds[rule->kind].name) },
	    { "reason", reason_value(arena, rule->reason) },
	    { "package", value_string_c(rule->origin.package) },
	    { "file", value_string_c(rule->origin.file) }, { "line", value_int(rule->origin.line) },
	    { "count", wire_u64(arena, usage->n_objects) },
	    { "objects", value_array(objects, usage->n_listed) });
}

static void
respond(void *data)
{
	struct usage_job *job = data;
	const struct status_cache *cache = get_dashboard(job->request)->status_cache;
	const struct rule_set *set = policy_rule_set(job->policy);
	struct arena *arena = job->request->arena;
	struct value *rows = arena_array(arena, set->rules.n, sizeof(*rows));
	const struct status_object *object;
	size_t n_evaluated = 0;
	struct value rules;

	if (job->e != OK) {
		request_fail_diag(job->request, &job->diag);
		return;
	}
	job->usage = arena_zalloc(arena, set->rules.n * sizeof(*job->usage));
	job->listed_max = MIN((size_t)OBJECTS_PER_RULE_MAX, OBJECTS_MAX / (set->rules.n + 1));
	for (size_t i = 0; (object = status_cache_next(cache, &i)) != NULL;) {
		if (!is_included(job, object))
			continue;
		add_object(job, object);
		n_evaluated++;
	}
	for (size_t i = 0; i < set->rules.n; i++)
		rows[i] = rule_value(arena, &set->rules.items[i], &job->usage[i]);
	rules = value_copy(arena, value_array(rows, set->rules.n));
	policy_free(job->policy);
	request_done(job->request,
	    OBJECT(arena, { "version", wire_u64(arena, job->active.version) },
		{ "evaluated", wire_u64(arena, n_evaluated) }, { "rules", rules }),
	    0);
}

static void
run_rules(struct request *request)
{
	struct usage_job *job = arena_zalloc(request->arena, sizeof(*job));

	job->request = request;
	if (request_require(request->routing.region, "region", &job->diag) != OK)
		request_fail_diag(request, &job->diag);
	else
		request_submit_read(request, get_dashboard(request)->rt->background_pool,
		    compile_bundle, respond, job);
}

const struct rpc_command rule_usage_commands[] = {
	{ "dashboard rules", ROW_VIEWER, SCOPE_REGION, ROUTE_LEADER, run_rules, NULL },
	{ NULL },
};
