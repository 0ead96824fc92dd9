/* Reconciles the rows of targets and circuits with the resources that claim them. */
#include "agent/operator/claims.h"

#include "agent/operator/authority.h"
#include "agent/operator/cause.h"
#include "agent/operator/retry.h"
#include "agent/operator/stored_json.h"
#include "agent/operator/sync_result.h"
#include "base/region_key.h"

enum {
	/* The poll and the region's bundle need one each. */
	COMMANDS_MAX = SP_REQUESTS_MAX - NAMESPACE_COMMANDS_MAX - 2,
	FEED_WAIT_S = 60, /* After a restore, the revision of a write may never arrive. */
};

enum action { ACTION_NONE, ACTION_PUT, ACTION_DELETE };

struct claim *
claim_get(struct resource_type *type, struct str key)
{
	struct claim *claim = map_get(&type->op->claims, key);

	if (claim == NULL) {
		claim = mem_zalloc(sizeof(*claim));
		claim->type = type;
		claim->key = mem_memdup0(key.p, key.len);
		(void)map_put(&type->op->claims, str_from_c(claim->key), claim);
	}
	return claim;
}

static void
claim_free(struct claim *claim)
{
	fair_queue_remove(&claim->type->op->commands, &claim->item);
	(void)map_delete(&claim->type->op->claims, str_from_c(claim->key));
	mem_free(claim->key);
	mem_free(claim);
}

const struct row_manager *
claim_manager(const struct resource_type *type, struct str key)
{
	const struct row_manager *manager = type->kind == KIND_TARGET ?
	    &state_cache_target(type->op->cache, key)->managed_by :
	    &state_cache_circuit(type->op->cache, key)->managed_by;

	return str_eq_c(manager->agent, type->op->manager) ? manager : NULL;
}

bool
resource_owns_row(const struct resource *r)
{
	const struct row_manager *manager = r->key == NULL ?
	    NULL :
	    claim_manager(r->type, str_from_c(r->key));

	return manager != NULL && str_eq_c(manager->uid, r->uid);
}

uint64_t
labels_hash(struct value labels)
{
	return labels.tag == VALUE_OBJECT && labels.len != 0 ? value_hash(labels) : 0;
}

bool
resource_is_synced(const struct resource *r)
{
	const struct state_cache *cache = r->type->op->cache;
	struct str key;

	if (!resource_owns_row(r))
		return false;
	key = str_from_c(r->key);
	return claim_manager(r->type, key)->generation == r->generation &&
	    labels_hash(r->type->kind == KIND_TARGET ?
		    state_cache_target(cache, key)->spec.labels :
		    state_cache_circuit(cache, key)->spec.labels) == r->merged_labels;
}

/* Returns the resource that wrote the row `key`, if it still exists and claims the row. */
static const struct resource *
find_author(const struct kube_operator *op, const struct row_manager *manager, struct str key)
{
	const struct resource *r = map_get(&op->resources, manager->resource);

	return r != NULL && str_eq_c(manager->uid, r->uid) && r->excluded.reason == NULL &&
		(r->key == NULL || str_eq_c(key, r->key)) ?
	    r :
	    NULL;
}

bool
claims_allow_scaling(struct kube_operator *op, struct str key)
{
	const struct resource_type *type = &op->types[KIND_TARGET];
	const struct row_manager *manager = claim_manager(type, key);
	const struct claim *claim = map_get(&op->claims, key);
	enum err list = k8s_informer_status(type->informer, region_key_namespace(key), NULL);
	const struct resource *r;

	if (manager == NULL)
		return true;
	if (list == ERR_NOTFOUND)
		return false;
	r = find_author(op, manager, key);
	if (r != NULL)
		return !r->passive || resource_is_synced(r) || r->invalid.reason != NULL ||
		    (r->rejected.reason != NULL && strcmp(r->rejected.reason, "SyncFailed") != 0);
	/* A list that fails does not show that the resource is gone. */
	return list != OK && list != ERR_BUSY && (claim == NULL || !claim->deleted);
}

/* Returns true unless the cached row may lack the claim's last command. */
static bool
is_settled(const struct claim *claim)
{
	return !claim->busy && retry_is_due(&claim->retry) &&
	    (state_cache_revision(claim->type->op->cache) >= claim->revision ||
		clock_mono_ns() > claim->retry.due_ns + FEED_WAIT_S * NS_PER_S);
}

static enum action
next_action(const struct claim *claim)
{
	struct str key = str_from_c(claim->key);
	const struct row_manager *manager = claim_manager(claim->type, key);
	const struct resource *r = claim->owner;

	if (!is_settled(claim) || (r != NULL && resource_is_synced(r)))
		return ACTION_NONE;
	if (r != NULL && r->invalid.reason == NULL && retry_is_due(&r->sync_retry))
		return ACTION_PUT;
	if (manager == NULL || find_author(claim->type->op, manager, key) != NULL)
		return ACTION_NONE;
	/* A successor keeps the row and its history, unless its spec is unusable. */
	if (r != NULL && r->invalid.reason == NULL && r->rejected.reason == NULL)
		return ACTION_NONE;
	return claim->deleted ||
		k8s_informer_status(claim->type->informer, region_key_namespace(key), NULL) == OK ?
	    ACTION_DELETE :
	    ACTION_NONE;
}

static void send_commands(struct kube_operator *op);

static void
finish_command(struct claim *claim, enum err e, const char *text)
{
	struct kube_operator *op = claim->type->op;

	claim->busy = false;
	op->n_commands--;
	retry_schedule(&claim->retry, e != OK && !claim->is_put);
	if (claim->is_put)
		resource_set_result(claim->owner, e, text, "InvalidSpec");
	if (e != OK)
		log_warn_ratelimited(&op->command_warning,
		    "cannot sync a custom resource: key=%s error=%s", claim->key, text);
}

static void
on_result(void *arg, enum err e, const char *text, struct value result)
{
	struct claim *claim = arg;
	struct row_result done;

	row_result_read(result, &done);
	claim->revision = done.revision;
	finish_command(claim, e, text);
	send_commands(claim->type->op);
}

static void
send_command(struct claim *claim, bool is_put)
{
	struct kube_operator *op = claim->type->op;
	const struct resource *r = claim->owner;
	struct arena *arena = arena_new();
	struct value key = value_string_c(claim->key), args;
	struct diag diag = { 0 };

	if (is_put)
		args = OBJECT(arena, { "key", key }, { "spec", stored_json_get(arena, r->spec) },
		    { "create_region", value_bool(true) },
		    { "approve", resource_approval(r, arena) },
		    { "managed_by",
			ROW_WRITE(arena, manager, .resource = value_string_c(r->id),
			    .uid = value_string_c(r->uid),
			    .generation = wire_u64(arena, r->generation),
			    .agent = value_string_c(op->manager)) });
	else
		args = OBJECT(arena, { "key", key },
		    { "managed_by", claim_manager(claim->type, value_str(key))->raw });
	claim->busy = true;
	claim->is_put = is_put;
	op->n_commands++;
	if (agent_sync_command(op->sync,
		arena_printf(arena, "%s %s",
		    claim->type->kind == KIND_TARGET ? "target" : "circuit",
		    is_put ? "put" : "delete"),
		args, STR(""), on_result, claim, &diag) != OK)
		finish_command(claim, diag.code, diag.text);
	arena_free(arena);
}

static void
send_commands(struct kube_operator *op)
{
	struct fair_item *item;

	while (op->n_commands < COMMANDS_MAX && operator_may_write(op) &&
	    (item = fair_queue_pop(&op->commands)) != NULL) {
		struct claim *claim = CONTAINER_OF(item, struct claim, item);
		enum action action = next_action(claim);

		if (action != ACTION_NONE)
			send_command(claim, action == ACTION_PUT);
	}
}

/* Adds a claim for each row that this agent manages, so that orphans are found. */
static void
claim_rows(struct kube_operator *op)
{
	const struct row_circuit *circuit;
	const struct row_target *target;
	struct str key;

	for (size_t i = 0; state_cache_next_target(op->cache, &i, &key, &target);)
		if (str_eq_c(target->managed_by.agent, op->manager))
			(void)claim_get(&op->types[KIND_TARGET], key);
	/* The cache also has a row NAME@INSTANCE for each instance of a circuit. */
	for (size_t i = 0; state_cache_next_circuit(op->cache, &i, &key, &circuit);)
		if (str_eq_c(circuit->managed_by.agent, op->manager) &&
		    str_find(key, STR("@"), 0) < 0)
			(void)claim_get(&op->types[KIND_CIRCUIT], key);
}

void
claims_reconcile(struct kube_operator *op)
{
	struct map_entry *entry;

	claim_rows(op);
	for (size_t i = 0; (entry = map_next(&op->claims, &i)) != NULL;) {
		struct claim *claim = entry->data;

		if (next_action(claim) != ACTION_NONE)
			fair_queue_push(&op->commands, region_key_namespace(entry->key),
			    &claim->item);
		else if (claim->owner == NULL && is_settled(claim) &&
		    claim_manager(claim->type, entry->key) == NULL)
			claim_free(claim);
		else if (claim->owner != NULL && resource_is_synced(claim->owner))
			cause_clear(&claim->owner->rejected); /* It may have timed out. */
	}
	send_commands(op);
}

void
claims_close(struct kube_operator *op)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&op->claims, &i)) != NULL;)
		claim_free(entry->data);
	map_fini(&op->claims);
}
