/* Divides the budgets on both sides of a dry run, and judges what their members lose. */
#include "controller/dry_run/budget_conflicts.h"
#include "controller/dry_run/comparison.h"

/* Judges a target again with its entitlements. `before` is NULL if it was in no budget. */
static void
judge_member(struct comparison *run, struct finding *f, const struct budget_member *before,
    const struct budget_member *after)
{
	uint32_t size = before == NULL ? f->size : MIN(f->size, before->entitled);
	const char *conflict = budget_max_conflict_find(run->arena, before, after);

	f->is_hit_by_division = conflict != NULL;
	if (f->text == NULL)
		f->text = conflict;
	if (after->entitled < size && !after->claim.is_observed) {
		f->cut = (struct budget_cut){ true, size, after->entitled };
		difference_record_cut(&f->difference, size, after->entitled);
		finding_track_peak(run, f);
		/* With room to spare, the cause is a ceiling or a lower need. */
		f->is_hit_by_division |= budget_member_room(after) < size;
	}
	finding_judge_live(run, f, NULL);
}

static struct budget_room
get_budget_room(const struct budget_member *member)
{
	if (member == NULL || member->claim.is_observed)
		return (struct budget_room){ 0 };
	return (struct budget_room){ true, budget_member_room(member) };
}

/* Divides the budgets on both sides among `n` findings that have the same versions. */
static void
divide_budgets(struct comparison *run, struct finding *findings, size_t n)
{
	struct budget_member **members[SIDES];

	for (int side = 0; side < SIDES; side++) {
		struct budget_division division = { .arena = run->scratch };

		members[side] = arena_array(run->scratch, n, sizeof(*members[side]));
		for (size_t i = 0; i < n; i++)
			members[side][i] = budget_division_add(&division, findings[i].ref.key,
			    &findings[i].claims[side]);
		budget_division_run(&division);
	}
	for (size_t i = 0; i < n; i++) {
		struct finding *f = &findings[i];

		if (members[AFTER][i] != NULL && !f->object->is_unchanged)
			judge_member(run, f, members[BEFORE][i], members[AFTER][i]);
		for (int side = 0; side < SIDES; side++)
			f->room[side] = get_budget_room(members[side][i]);
	}
	arena_reset(run->scratch);
}

void
findings_compare_budgets(struct comparison *run)
{
	struct finding *all = run->findings;

	for (size_t first = 0, end = 1; run->job->kind != DRY_RUN_SPEC && end <= run->evaluated;
	    end++) {
		if (end < run->evaluated &&
		    all[end].object->versions == all[first].object->versions)
			continue;
		divide_budgets(run, all + first, end - first);
		first = end;
	}
}
