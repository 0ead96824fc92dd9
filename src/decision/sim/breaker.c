/* Regent's circuit in the loop: the real fleet, pipeline and policy.
 *
 * Agents report a second when it is over. A tick is evaluated PIPELINE_LATE_S
 * after its time, and what it says is at the agents HEARD_MS later, at one after
 * the other. They obey it as src/agent/breaker/admission.c does. */
#include "decision/sim/internal.h"

#include "api/shm/shm.h"

enum {
	WORDS = 4, /* more than come before the first is with all agents */
	HEARD_MS = 500, /* the first agent hears of it ... */
	HEARD_MORE_MS = 1000, /* ... and so much later the last */
	PROBES_MAX = 64, /* of one agent */
};

struct verdict {
	enum row_state state;
	uint64_t generation;
	uint64_t share; /* of the calls; 0: only probes */
	const uint32_t *permits; /* of each agent; NULL = none */
};

struct word { /* what agents obey */
	int64_t at_ms;
	struct verdict all;
	const struct verdict *each; /* of instances, while `all` lets all through */
};

struct obeys { /* one agent, of one instance or of all */
	uint64_t calls; /* that had no name, so far */
	/* Of this word: probes, how calls ended, and what was told of it. */
	uint64_t generation;
	uint32_t probes, ended, failed, told_ok, told_failed;
};

struct regent {
	struct loop *loop;
	struct kept kept;
	struct word words[WORDS]; /* newest first */
	uint64_t seed; /* of callers' places */
	unsigned opened;
	size_t n_instances; /* with a circuit of their own */
	struct obeys obeys[]; /* of each agent: each instance, and all */
};

/* -- what is said ----------------------------------------------------------- */

static struct verdict
verdict_read(const struct regent *r, struct value row)
{
	size_t n = (size_t)r->loop->scenario->agents;
	struct row_breaker_state machine;
	struct value agents;
	struct verdict ret;
	uint32_t *each;
	char name[LOOP_NAME_SIZE];

	row_breaker_state_read(row, &machine);
	ret = (struct verdict){ .generation = machine.generation,
		.state = machine.state };
	if (ret.state == ROW_HALF_OPEN)
		ret.share =
		    circuit_share(value_to_double(machine.permits.share));
	agents = machine.permits.agents;
	if (agents.tag != VALUE_OBJECT || agents.len == 0)
		return ret;
	ret.permits = each = arena_zalloc(r->loop->arena, n * sizeof(*each));
	for (size_t i = 0; i < n; i++) {
		struct value v = value_get(agents,
		    value_string_c(agent_name(name, i)));

		each[i] = v.tag == VALUE_INT ? (uint32_t)v.i : 0;
	}
	return ret;
}

static void
word_read(struct regent *r, int64_t at_ms)
{
	struct word *word = &r->words[0];
	struct row_circuit row;
	struct verdict *each;
	char name[LOOP_NAME_SIZE];

	row_circuit_read(r->kept.row, &row);
	memmove(word + 1, word, (WORDS - 1) * sizeof(*word));
	*word = (struct word){ .at_ms = at_ms,
		.all = verdict_read(r, row.raw) };
	if (r->n_instances == 0 || word->all.state != ROW_CLOSED)
		return;
	word->each = each = arena_array(r->loop->arena, r->n_instances,
	    sizeof(*each));
	for (size_t i = 0; i < r->n_instances; i++) {
		each[i] = verdict_read(r, value_get(row.instances,
		    value_string_c(instance_name(name, i))));
		each[i].generation += SIGNAL_INSTANCE;
	}
}

/* How many have a circuit of their own. */
static size_t
instances_of(const struct loop *loop)
{
	struct row_circuit_spec first, second;

	row_circuit_spec_read(loop->options->circuit, &first);
	row_circuit_spec_read(loop->scenario->circuit, &second);
	return str_eq_c(first.each.len != 0 ? first.each : second.each,
	    "instance") ? (size_t)MIN(loop->scenario->instances,
	    SIGNAL_ZONES_MAX) : 0;
}

static void *
regent_begin(struct loop *loop)
{
	size_t n = (size_t)loop->scenario->agents;
	size_t n_instances = instances_of(loop);
	struct regent *r = mem_zalloc(sizeof(*r) +
	    n * (n_instances + 1) * sizeof(r->obeys[0]));

	r->loop = loop;
	r->n_instances = n_instances;
	kept_init(&r->kept, loop, ROW_CIRCUIT, "{\"state\": \"closed\", "
	    "\"mode\": \"auto\", \"version\": 0}", n_instances);
	r->seed = circuit_seed(str_from_c(r->kept.key));
	for (size_t i = 0; i < WORDS; i++)
		word_read(r, -HEARD_MS - HEARD_MORE_MS);
	return r;
}

static void
regent_end(void *rule)
{
	struct regent *r = rule;

	kept_fini(&r->kept);
	mem_free(r);
}

/* -- agents ----------------------------------------------------------------- */

/* The newest word that the agent has heard. */
static const struct word *
heard(const struct regent *r, const struct call *call)
{
	int64_t since_ms = r->loop->now_ms - HEARD_MS -
	    (int64_t)(call->agent * HEARD_MORE_MS / r->loop->scenario->agents);
	size_t i = 0;

	while (i + 1 < WORDS && r->words[i].at_ms > since_ms)
		i++;
	return &r->words[i];
}

static const struct verdict *
verdict_of(const struct regent *r, const struct call *call)
{
	const struct word *word = heard(r, call);

	return word->each != NULL && call->instance < r->n_instances ?
	    &word->each[call->instance] : &word->all;
}

static struct obeys *
obeys_of(struct regent *r, const struct verdict *verdict,
    const struct call *call)
{
	size_t part = verdict->generation >= SIGNAL_INSTANCE ? call->instance :
	    r->n_instances;
	struct obeys *own = &r->obeys[call->agent * (r->n_instances + 1) +
	    part];

	if (own->generation != verdict->generation)
		*own = (struct obeys){ .calls = own->calls,
			.generation = verdict->generation };
	return own;
}

static bool
passes(struct regent *r, const struct verdict *verdict, const struct call *call)
{
	struct obeys *own = obeys_of(r, verdict, call);
	struct str caller = { (const char *)&call->session,
		sizeof(call->session) };

	if (verdict->state == ROW_CLOSED)
		return true;
	if (verdict->share != 0)
		return (r->loop->scenario->nameless != 0 ?
		    circuit_place_at(own->calls++) :
		    circuit_place_of(r->seed, caller)) < verdict->share;
	if (verdict->permits == NULL || own->probes >= MIN(PROBES_MAX,
	    verdict->permits[call->agent]))
		return false;
	own->probes++;
	return true;
}

static bool
regent_admits(void *rule, struct call *call)
{
	struct regent *r = rule;
	const struct verdict *verdict = verdict_of(r, call);
	bool let = passes(r, verdict, call);

	call->word = verdict->generation;
	call->elsewhere = verdict->generation >= SIGNAL_INSTANCE;
	reporter_asked(r->kept.reporter, call, let);
	return let;
}

static void
regent_late(void *rule, const struct call *call)
{
	reporter_late(((struct regent *)rule)->kept.reporter, call);
}

/* How probes went: where more calls ended than there are probes, as many of
 * these failed as of all, rounded up. */
static void
tell_probes(struct regent *r, const struct verdict *verdict,
    const struct call *call, bool well)
{
	struct obeys *own = obeys_of(r, verdict, call);
	uint32_t all, failed, told = own->told_ok + own->told_failed;

	own->ended++;
	own->failed += !well;
	all = verdict->permits == NULL ? own->ended :
	    MIN(own->ended, verdict->permits[call->agent]);
	failed = (uint32_t)(((uint64_t)own->failed * all + own->ended - 1) /
	    own->ended);
	if (all == told)
		return;
	reporter_probe(r->kept.reporter, call, failed <= own->told_failed);
	if (failed > own->told_failed)
		own->told_failed++;
	else
		own->told_ok++;
}

static void
regent_ended(void *rule, const struct call *call, bool well)
{
	struct regent *r = rule;
	const struct verdict *verdict = verdict_of(r, call);

	reporter_ended(r->kept.reporter, call, well,
	    r->loop->now_ms - call->let_ms);
	if (verdict->state != ROW_CLOSED && call->word == verdict->generation)
		tell_probes(r, verdict, call, well && !call->late);
}

/* -- the controller ----------------------------------------------------------- */

static const char *
says(const struct regent *r)
{
	const struct verdict *all = &r->words[0].all;
	struct arena *arena = r->loop->arena;
	struct row_circuit row;
	const char *lets = "";

	row_circuit_read(r->kept.row, &row);
	if (all->share != 0)
		lets = arena_printf(arena, " %.1f %%",
		    (double)all->share * 100 / (double)CIRCUIT_ALL);
	else if (all->permits != NULL)
		lets = arena_printf(arena, " %llu permits",
		    (unsigned long long)row.permits.total);
	return arena_printf(arena, "%s%s: " STR_FMT,
	    row_word(ROW_WORDS_state, (int)all->state), lets,
	    STR_ARG(row.reason));
}

static struct value
state_of(const struct verdict *verdict)
{
	return value_string_c(row_word(ROW_WORDS_state, (int)verdict->state));
}

/* What the newest word changed. While the circuit denies calls to all, those of
 * instances have no say, and are not told of. */
static void
tell_states(const struct regent *r, int64_t at_s)
{
	const struct word *was = &r->words[1], *is = &r->words[0];
	char name[LOOP_NAME_SIZE];

	if (r->loop->options->decided == NULL)
		return;
	kept_tell(&r->kept, at_s, "circuit", state_of(&was->all),
	    state_of(&is->all));
	for (size_t i = 0; is->each != NULL && i < r->n_instances; i++)
		kept_tell(&r->kept, at_s,
		    arena_printf(r->loop->arena, "circuit of %s",
			instance_name(name, i)),
		    was->each == NULL ? value_string_c("closed") :
					state_of(&was->each[i]),
		    state_of(&is->each[i]));
}

static enum err
regent_second(void *rule, int64_t at_s, const char **ret_says,
    struct diag *diag)
{
	struct regent *r = rule;
	struct pipeline_result result;

	if (at_s > 0)
		reporter_send(r->kept.reporter, LOOP_BEGIN_S + at_s - 1);
	if (at_s <= PIPELINE_LATE_S)
		return OK;
	if (!kept_tick(&r->kept, at_s))
		return OK;
	pipeline_circuit(&r->kept.tick, r->kept.row, r->kept.tick_arena,
	    &result);
	if (kept_check(&r->kept, &result, diag) != OK)
		return ERR_EVAL;
	r->opened += result.opened;
	if (kept_commit(&r->kept, result.row) && !result.quiet) {
		word_read(r, at_s * 1000);
		tell_states(r, at_s);
	}
	r->loop->circuit = r->kept.row;
	if (r->loop->options->second != NULL)
		*ret_says = says(r);
	return OK;
}

static unsigned
regent_opened(void *rule)
{
	return ((struct regent *)rule)->opened;
}

const struct loop_rule rule_regent = { "regent", regent_begin, regent_end,
	regent_admits, regent_late, regent_ended, regent_second,
	regent_opened };
