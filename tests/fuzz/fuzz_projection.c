/* Fuzzes projected parsing of JSON. The errors and the selected parts must
 * equal those of a full parse. */
#include <assert.h>

#include "unit/value/reference_projection.h"

enum { TREES = 5, SLOTS = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Builds five projections: empty; "a"; "a" below "a" and below the empty key;
 * "a" below every key; and a combination of the last two. */
static void
build_projections(struct arena *arena, const struct projection *ret[TREES])
{
	struct projection_member members[2] = { { STR("a") }, { STR("") } };

	ret[0] = projection_new(arena, NULL, 0, NULL);
	members[0].slot = 1;
	ret[1] = projection_new(arena, members, 1, NULL);
	members[0].slot = 2;
	members[0].parts = members[1].parts = ret[1];
	ret[2] = projection_new(arena, members, 2, NULL);
	ret[3] = projection_new(arena, NULL, 0, &members[0]);
	members[0].slot = 3;
	members[0].parts = ret[3];
	members[1].parts = ret[2];
	ret[4] = projection_new(arena, members, 1, &members[1]);
}

static struct value
read_parts(struct arena *arena, struct str bytes, const struct projection *parts, struct diag *diag)
{
	/* Apply tight limits to some of the inputs. */
	const struct json_limits shallow = { 1 << 20, 3 };
	bool limited = bytes.len % 4 == 0;
	struct value v = VALUE_UNDEF, slots[SLOTS] = { 0 };

	*diag = (struct diag){ 0 };
	IGNORE_RESULT(projection_from_json(arena, bytes, limited ? &shallow : NULL, parts, &v,
	    slots, diag));
	assert(diag->code != OK || slots_match(slots, v, parts, false));
	return v;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	const struct projection *trees[TREES];
	struct diag all, some;
	struct value whole;

	build_projections(arena, trees);
	whole = read_parts(arena, bytes, NULL, &all);
	/* Parse twice, so that the second pass uses cached object shapes. */
	for (int i = 0; i < 2 * TREES; i++) {
		const struct projection *parts = trees[i % TREES];
		struct value v = read_parts(arena, bytes, parts, &some);
		struct value wanted = apply_projection(arena, whole, parts);

		assert(all.code == some.code);
		assert(all.row == some.row && all.col == some.col);
		assert(strcmp(all.text, some.text) == 0);
		assert(value_eq(v, wanted) || value_eq(v, whole));
	}
	arena_free(arena);
	return 0;
}
