/* One object that is decided as a cluster would: its row as the state has it,
 * changed by what is decided, and the windows of its calls. */
#include "decision/sim/internal.h"

#include <assert.h>

static struct value
object_of(struct value v)
{
	return v.tag == VALUE_OBJECT ? v : value_object_from(NULL, 0);
}

/* What the options say of the object goes over what the scenario does not. */
static struct value
row_begin(const struct kept *kept, const struct loop *loop, const char *members)
{
	bool circuit = kept->kind == ROW_CIRCUIT;
	struct value_pair *pairs = arena_array(kept->now, 2, sizeof(*pairs));
	struct diag diag = { 0 };
	struct value row;
	enum err e;

	e = value_from_json(kept->now, str_from_c(members),
	    &json_limits_default, &row, &diag);
	assert(e == OK);
	pairs[0] = (struct value_pair){ value_string_c("key"),
		value_string_c(kept->key) };
	pairs[1] = (struct value_pair){ value_string_c("spec"),
		value_merge(kept->now, object_of(circuit ?
		loop->options->circuit : loop->options->target),
		object_of(circuit ? loop->scenario->circuit :
		loop->scenario->target)) };
	return value_copy(kept->now, value_merge(kept->now,
	    value_object_from(pairs, 2), row));
}

static const char *
key_of(const struct loop *loop, enum row_object kind)
{
	const char *key = loop->options->key, *at;

	if (key == NULL)
		key = arena_printf(loop->arena, "eu/loop/deployment/" STR_FMT,
		    STR_ARG(loop->scenario->name));
	if (kind == ROW_TARGET)
		return key;
	at = strchr(strchr(key, '/') + 1, '/'); /* behind the namespace */
	return arena_printf(loop->arena, "%.*s/circuit%s", (int)(at - key), key,
	    strrchr(key, '/'));
}

void
kept_init(struct kept *kept, struct loop *loop, enum row_object kind,
    const char *members, size_t n_instances)
{
	const struct loop_scenario *s = loop->scenario;
	const struct pipeline_active active = {
		.policy = loop->options->policy,
		.version = kind == ROW_TARGET, .activation = kind == ROW_TARGET };

	*kept = (struct kept){ .loop = loop,
		.kind = kind,
		.now = arena_new(),
		.next = arena_new(),
		.tick_arena = arena_new() };
	kept->key = key_of(loop, kind);
	kept->row = row_begin(kept, loop, members);
	kept->reporter = reporter_new(str_from_c(kept->key), (size_t)s->agents,
	    n_instances);
	reporter_watch(kept->reporter, active.policy, kind, kept->row);
	kept->tick = pipeline_tick_of(reporter_fleet(kept->reporter), 0,
	    (kind == ROW_CIRCUIT ? PIPELINE_CIRCUIT_S : PIPELINE_SCALE_S) *
	    NS_PER_S, &active);
	kept->tick.cancel = loop->options->cancel;
	kept->tick.fuel_used = loop->options->fuel_used;
}

void
kept_fini(struct kept *kept)
{
	reporter_free(kept->reporter);
	arena_free(kept->tick_arena);
	arena_free(kept->now);
	arena_free(kept->next);
}

bool
kept_tick(struct kept *kept, int64_t at_s)
{
	const struct loop_scenario *s = kept->loop->scenario;

	arena_reset(kept->tick_arena);
	kept->tick.tick_ns = (LOOP_BEGIN_S + at_s - PIPELINE_LATE_S) * NS_PER_S;
	for (size_t i = 0; i < s->n_events; i++)
		if (s->events[i].leaderless != 0 &&
		    (double)at_s >= s->events[i].from_s &&
		    (double)at_s < s->events[i].to_s)
			return false;
	return true;
}

enum err
kept_check(const struct kept *kept, const struct pipeline_result *result,
    struct diag *diag)
{
	switch (result->failure) {
	case PIPELINE_ERROR:
	case PIPELINE_OUT_OF_FUEL:
	case PIPELINE_UNUSABLE:
	case PIPELINE_BAD_SPEC:
	case PIPELINE_BAD_MEMORY:
		return err_set(diag, ERR_EVAL, "%s: %s", kept->key,
		    result->text);
	case PIPELINE_GOOD:
	case PIPELINE_ASKED_NOTHING:
	case PIPELINE_NO_POLICY:
	case PIPELINE_UNDEFINED:
	case PIPELINE_CANCELLED:
		break;
	}
	return OK;
}

void
kept_tell(const struct kept *kept, int64_t at_s, const char *object,
    struct value was, struct value is)
{
	const struct loop_options *o = kept->loop->options;
	struct row_object_common row;

	if (o->decided == NULL || value_eq(was, is))
		return;
	row_object_common_read(kept->row, &row);
	o->decided(o->ctx,
	    &(struct loop_decision){ at_s, object, was, is, row.reason });
}

bool
kept_commit(struct kept *kept, struct value decided)
{
	struct arena *arena = kept->tick_arena, *other;
	struct row_proposed_decision made;
	struct value after;

	row_proposed_decision_read(decided, &made);
	if (!made.known)
		return false;
	after = ROW_REWRITE(arena, kept->row, object_common,
	    .tick = value_int(made.tick), .memory = made.memory,
	    .status = made.status, .proposed = made.proposed,
	    .desired = made.desired == UINT64_MAX ? VALUE_UNDEF :
		value_int((int64_t)made.desired),
	    .reason = made.quiet ? VALUE_UNDEF : value_string(made.reason),
	    .version = value_int((int64_t)made.version));
	for (uint32_t i = 0; i < made.circuit.len; i++)
		after = value_object_with(arena, after,
		    made.circuit.pairs[i].key, made.circuit.pairs[i].val);
	/* The old row lives in `now`. */
	arena_reset(kept->next);
	kept->row = value_copy(kept->next, after);
	other = kept->now;
	kept->now = kept->next;
	kept->next = other;
	return true;
}
