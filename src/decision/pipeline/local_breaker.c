/* What an agent does by itself: its own breaker, with the same settings, the
 * same document and the same questions as at a controller, of what it saw. */
#include "decision/pipeline/internal.h"

/* One of them; of an object without a tick. */
static void
settings_of(const struct pipeline_policy *policy, struct str key,
    struct value spec, struct scale_settings *scale,
    struct breaker_settings *breaker)
{
	const struct pipeline_active active = { .policy = policy };
	const struct pipeline_tick tick = pipeline_tick_of(NULL, 0, 0, &active);
	struct row_circuit_spec said; /* a target's settings stand there, too */
	struct object object = { .tick = &tick, .key = key, .spec = spec,
		.text = "" };

	row_circuit_spec_read(spec, &said);
	object.settings = said.settings;
	object.scratch = object.arena = arena_new(); /* of a failure's text */
	if (scale != NULL)
		object_scale_settings(&object, scale);
	if (breaker != NULL)
		object_breaker_settings(&object, breaker);
	object_fini(&object);
}

void
pipeline_breaker_settings(const struct pipeline_policy *policy, struct str key,
    struct value spec, struct breaker_settings *ret)
{
	settings_of(policy, key, spec, NULL, ret);
}

void
pipeline_scale_settings(const struct pipeline_policy *policy, struct str key,
    struct value spec, struct scale_settings *ret)
{
	settings_of(policy, key, spec, ret, NULL);
}

/* The circuit as the agent has it, which nobody decided yet. */
static void
row_of(const struct pipeline_own *own, struct row_circuit *ret)
{
	row_circuit_read(VALUE_UNDEF, ret);
	ret->key = own->key;
	row_circuit_spec_read(own->spec, &ret->spec);
}

void
pipeline_own_read(const struct pipeline_tick *tick, struct pipeline_own *own,
    const struct breaker_settings *settings, struct arena *arena)
{
	struct deciding d = { .breaker = own->breaker, .settings = *settings };
	struct row_circuit row;

	own->requests = own->errors = 0;
	own->input = VALUE_UNDEF;
	row_of(own, &row);
	if (!object_init_circuit(&d.object, tick, &row, arena))
		return;
	d.signal = d.object.key;
	d.object.zone = own->zone;
	if (tick->tick_ns - own->breaker.since_ns >= NS_PER_S) {
		circuit_window_read(&d);
		circuit_run_read(&d);
		own->requests = d.stats.sums.requests;
		own->errors = d.stats.sums.errors;
		own->input = input_circuit(&d.object, &d.stats, d.run,
		    &d.breaker);
	}
	object_fini(&d.object);
}

void
pipeline_own_ask(const struct pipeline_tick *tick, struct pipeline_own *own,
    struct arena *arena)
{
	struct breaker_verdict verdict;
	struct row_circuit row;
	struct object object;

	own->answer = DECIDE_FAILED;
	own->open = false;
	own->failure = PIPELINE_BAD_SPEC;
	own->text = "the circuit's key is none";
	row_of(own, &row);
	if (!object_init_circuit(&object, tick, &row, arena))
		return;
	own->answer = ask_circuit(&object, own->input, &verdict);
	/* One agent alone lets all through, or none. */
	own->open = verdict.open && (!verdict.has_admit || verdict.admit < 0.5);
	own->passes = verdict.has_admit ? verdict.admit : !verdict.open;
	own->failure = object.failure;
	own->text = object.text;
	object_fini(&object);
}
