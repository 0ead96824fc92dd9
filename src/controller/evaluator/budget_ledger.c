/* Keeps the claims of budget members between the evaluator's jobs. */
#include "controller/evaluator/budget_ledger.h"

#include "controller/replica/eval_inputs.h"

struct entry {
	struct str key; /* on the heap */
	struct budget_claim claim; /* Its memberships and their strings are one heap block. */
	struct row_allowance allowance;
	uint64_t tick; /* the last one that has visited the target */
	const struct fresh_claim *fresh; /* takes the place of `claim` during one division */
};

/* Entries */

static struct str
move_text(char **to, struct str text)
{
	struct str copy = str_from(*to, text.len);

	if (text.len != 0)
		memcpy(*to, text.p, text.len);
	*to += text.len;
	return copy;
}

static void
set_claim(struct entry *entry, const struct budget_claim *claim)
{
	size_t n = claim->n_memberships, bytes = n * sizeof(*claim->memberships);
	struct budget_membership *copies;
	char *texts;

	for (size_t i = 0; i < n; i++)
		bytes += claim->memberships[i].package.len + claim->memberships[i].reason.len;
	copies = mem_alloc(bytes);
	texts = (char *)(copies + n);
	for (size_t i = 0; i < n; i++) {
		copies[i] = claim->memberships[i];
		copies[i].package = move_text(&texts, copies[i].package);
		copies[i].reason = move_text(&texts, copies[i].reason);
	}
	mem_free(entry->claim.memberships);
	entry->claim = *claim;
	entry->claim.memberships = copies;
}

static struct entry *
add_entry(struct budget_ledger *ledger, struct str key, uint64_t tick)
{
	struct entry *entry = mem_zalloc(sizeof(*entry));

	entry->key = str_from(mem_memdup0(key.p, key.len), key.len);
	entry->tick = tick;
	map_put(&ledger->entries, entry->key, entry);
	return entry;
}

static void
remove_entry(struct budget_ledger *ledger, struct entry *entry)
{
	map_delete(&ledger->entries, entry->key);
	mem_free(entry->claim.memberships);
	mem_free((char *)entry->key.p);
	mem_free(entry);
}

void
budget_ledger_reset(struct budget_ledger *ledger)
{
	struct map_entry *item;

	for (size_t i = 0; (item = map_next(&ledger->entries, &i)) != NULL;)
		remove_entry(ledger, item->data);
	map_fini(&ledger->entries);
	ledger->is_loaded = false;
}

struct row_allowance
budget_ledger_visit(struct budget_ledger *ledger, struct str key, uint64_t tick)
{
	struct entry *entry = map_get(&ledger->entries, key);

	if (entry == NULL || tick == 0)
		return (struct row_allowance){ .known = false };
	entry->tick = tick;
	return entry->allowance;
}

/* Reading the stored claims */

struct load {
	struct budget_ledger *ledger;
	uint64_t tick;
};

/* A new target has no row from the evaluator until its size is observed, so a row without a claim
 * leaves the entry as it is. */
static void
load_row(void *data, struct value row, struct arena *arena)
{
	const struct load *load = data;
	struct budget_claim claim;
	struct row_target target;
	struct entry *entry;

	row_target_read(row, &target);
	claim = budget_claim_read(arena, &target);
	if (claim.n_memberships == 0)
		return;
	entry = map_get(&load->ledger->entries, target.key);
	set_claim(entry != NULL ? entry : add_entry(load->ledger, target.key, load->tick), &claim);
}

static bool
changes_size(const struct budget_member *member)
{
	return member->allowed != MIN(member->claim.size, member->claim.wanted);
}

/* Adds the keys of all members of the budgets in which the job adds or removes a replica. */
static void
find_affected(const struct ledger_job *job, struct map *keys)
{
	struct map budgets = { 0 };

	for (size_t i = 0; i < job->n_claims; i++) {
		const struct budget_member *member = job->claims[i].member;

		for (size_t k = 0;
		    member != NULL && changes_size(member) && k < member->claim.n_memberships;
		    k++) {
			struct budget *budget = member->shares[k].budget;

			if (map_put(&budgets, budget->name, budget) != NULL)
				continue;
			for (size_t j = 0; j < budget->shares.n; j++)
				map_put(keys, budget->shares.items[j]->member->key, NULL);
		}
	}
	map_fini(&budgets);
}

/* Reads the rows of the affected members that the job has not evaluated, unless `reloaded` has
 * their keys. Sets *ret_has_read if there were any. */
static enum err
reload_affected(struct budget_ledger *ledger, const struct ledger_job *job, struct map *reloaded,
    bool *ret_has_read, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct map keys = { 0 };
	struct map_entry *item;
	enum err e = OK;

	*ret_has_read = false;
	find_affected(job, &keys);
	for (size_t i = 0; e == OK && (item = map_next(&keys, &i)) != NULL;) {
		struct entry *entry = map_get(&ledger->entries, item->key);
		struct value row;

		if (entry == NULL || entry->fresh != NULL ||
		    map_put(reloaded, entry->key, entry) != NULL)
			continue;
		*ret_has_read = true;
		arena_reset(arena);
		e = state_get(job->view, STATE_TABLE_TARGET, entry->key, arena, &row, diag);
		if (e == OK) {
			load_row(&(struct load){ ledger, job->tick }, row, arena);
		} else if (e == ERR_NOTFOUND) {
			entry->claim.n_memberships = 0; /* The end of the tick removes the entry. */
			e = OK;
		}
	}
	map_fini(&keys);
	arena_free(arena);
	return e;
}

/* Dividing */

/* Returns true if the target is new in one of its budgets. */
static bool
is_joining(const struct entry *entry, const struct budget_claim *claim)
{
	for (size_t i = 0; i < claim->n_memberships; i++)
		if (entry == NULL ||
		    budget_claim_find(&entry->claim, &claim->memberships[i]) == NULL)
			return true;
	return false;
}

static void
run_division(const struct budget_ledger *ledger, const struct ledger_job *job)
{
	struct budget_division division = { .arena = job->arena };
	struct map_entry *item;

	for (size_t i = 0; i < job->n_claims; i++) {
		struct fresh_claim *fresh = &job->claims[i];

		fresh->member = budget_division_add(&division, fresh->key, fresh->claim);
		/* If the budget is new, the tick has yet to find some of its members. */
		if (fresh->member != NULL && !job->ends_tick)
			fresh->member->must_wait = is_joining(map_get(&ledger->entries, fresh->key),
			    fresh->claim);
	}
	if (division.members.n == 0)
		return;
	for (size_t i = 0; (item = map_next(&ledger->entries, &i)) != NULL;) {
		const struct entry *entry = item->data;

		if (entry->fresh == NULL)
			(void)budget_division_add(&division, entry->key, &entry->claim);
	}
	budget_division_run(&division);
}

/* Removes the targets that a whole tick has not visited, because they were deleted. */
static void
sweep(struct budget_ledger *ledger, uint64_t tick)
{
	struct map_entry *item;

	for (size_t i = 0; (item = map_next(&ledger->entries, &i)) != NULL;)
		if (((struct entry *)item->data)->tick != tick)
			remove_entry(ledger, item->data);
}

/* The claim of a surge rests on two seconds of metrics, so it must not preempt a member later. */
static void
store_claim(struct budget_ledger *ledger, const struct fresh_claim *fresh, uint64_t tick)
{
	struct entry *entry = map_get(&ledger->entries, fresh->key);

	if (entry != NULL)
		entry->fresh = NULL;
	if (tick == 0)
		return;
	if (fresh->member != NULL) {
		entry = entry != NULL ? entry : add_entry(ledger, fresh->key, tick);
		set_claim(entry, fresh->claim);
		entry->allowance = fresh->member->allowance;
	} else if (entry != NULL) {
		remove_entry(ledger, entry);
	}
}

enum err
budget_ledger_divide(struct budget_ledger *ledger, const struct ledger_job *job, struct diag *diag)
{
	struct map reloaded = { 0 };
	bool has_read = true;
	enum err e = OK;

	if (!ledger->is_loaded)
		e = table_scan(job->view, STATE_TABLE_TARGET, load_row,
		    &(struct load){ ledger, job->tick }, diag);
	if (e != OK)
		return e;
	ledger->is_loaded = true;
	if (job->ends_tick)
		sweep(ledger, job->tick);
	for (size_t i = 0; i < job->n_claims; i++) {
		struct entry *entry = map_get(&ledger->entries, job->claims[i].key);

		if (entry != NULL)
			entry->fresh = &job->claims[i];
	}
	/* Each row is read at most once, so this ends. It rarely takes more than two divisions. */
	while (e == OK && has_read) {
		run_division(ledger, job);
		e = reload_affected(ledger, job, &reloaded, &has_read, diag);
	}
	map_fini(&reloaded);
	for (size_t i = 0; i < job->n_claims; i++)
		store_claim(ledger, &job->claims[i], e == OK ? job->tick : 0);
	return e;
}
