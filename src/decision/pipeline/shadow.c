/* Shadow evaluation: what a version would decide, without any effect.
 *
 * For a target, both versions get the same metrics and start from the actual size. The shadow
 * has its own settings, and its own history of recommendations for stabilization. */
#include "decision/pipeline/internal.h"

#include <math.h>

#include "api/row/call_settings.h"

enum {
	NEARLY_PERCENT = 130,
	SETTLE_STEPS_MAX = 32,
	SETTLE_GROWTH_MAX = 4, /* A scale-out is followed up to this multiple of the size. */
};

/* Settings */

static bool
metrics_equal(const struct scale_metric *a, const struct scale_metric *b)
{
	return str_eq(a->name, b->name) && a->inverse == b->inverse;
}

static bool
schedule_equal(const struct scale_floor *a, const struct scale_floor *b)
{
	return str_eq(a->zone, b->zone) && a->days == b->days && a->from_min == b->from_min &&
	    a->to_min == b->to_min && a->replicas == b->replicas;
}

static bool
expects_equal(const struct str *a, const struct str *b)
{
	return str_eq(*a, *b);
}

#define COMPARE_SETTING(field, name, ...) \
	if (a->field != b->field) \
		fn(data, kind, &(struct setting_difference){ name, { a->field, b->field } });

void
scale_settings_diff(const struct scale_settings *a, const struct scale_settings *b,
    setting_difference_fn *fn, void *data)
{
	const enum row_object kind = ROW_TARGET;

#define TARGET COMPARE_SETTING
#define TARGET_LIST(field, name, level, help) \
	for (size_t i = 0; i < MAX(a->field.n, b->field.n); i++) \
		if (a->field.n != b->field.n || \
		    !field##_equal(&a->field.rows[i], &b->field.rows[i])) { \
			fn(data, kind, &(struct setting_difference){ name, { 0, 0 } }); \
			break; \
		}
#include "decision/settings/settings.def"
}

void
breaker_settings_diff(const struct breaker_settings *a, const struct breaker_settings *b,
    setting_difference_fn *fn, void *data)
{
	const enum row_object kind = ROW_CIRCUIT;

#define CIRCUIT COMPARE_SETTING
#include "decision/settings/settings.def"
}

static void
keep_first(void *data, enum row_object kind, const struct setting_difference *difference)
{
	struct setting_difference *first = data;

	UNUSED(kind);
	if (first->name == NULL)
		*first = *difference;
}

struct setting_difference
pipeline_compare_breakers(const struct breaker_settings *a, const struct breaker_settings *b)
{
	struct setting_difference first = { .name = NULL };

	breaker_settings_diff(a, b, keep_first, &first);
	return first;
}

/* Targets */

/* Assumes that every metric but the request rate responds to the size. That overstates the
 * feedback, so a policy that still keeps stepping would really do so. */
static struct value
scale_metrics(struct arena *arena, struct value metrics, double load)
{
	struct value_pair *pairs;

	if (metrics.tag != VALUE_OBJECT || metrics.len == 0)
		return metrics;
	pairs = arena_memdup(arena, metrics.pairs, metrics.len * sizeof(*pairs));
	for (uint32_t i = 0; i < metrics.len; i++)
		if (value_is_number(pairs[i].val) &&
		    isfinite(value_to_double(pairs[i].val) * load) &&
		    !value_eq(pairs[i].key, value_string_c(PIPELINE_RATE)))
			pairs[i].val = metric_round(arena, value_to_double(pairs[i].val) * load);
	return value_object_from(pairs, metrics.len);
}

/* Returns the count that would follow once the target has gone from `size` to `n` replicas. */
static uint32_t
next_step(const struct target_ctx *d, uint32_t size, uint32_t n)
{
	struct arena *arena = d->object.arena;
	struct target_ctx next = *d;
	struct row_input input, recent;
	double load = (double)size / n;

	row_input_read(d->input, &input);
	row_input_read(input.window.recent, &recent);
	recent.raw = ROW_REWRITE(arena, recent.raw, input,
	    .metrics = scale_metrics(arena, recent.metrics, load));
	next.input = ROW_REWRITE(arena, d->input, input,
	    .metrics = scale_metrics(arena, input.metrics, load),
	    .window = ROW_REWRITE(arena, input.window.raw, window, .recent = recent.raw));
	next.input = value_object_with(arena, next.input, value_string_c("current_replicas"),
	    value_int(n));
	if (d->in.ready_known)
		next.input = value_object_with(arena, next.input, value_string_c("ready_replicas"),
		    value_int(n));
	next.parsed.known = false;
	next.in.ctx = &next;
	next.in.desired = next.in.observed = next.in.ready = n;
	next.in.proposal = evaluate_scaling(&next.object, next.input, &next.settings, n);
	return scale_settle(arena, &next.in, d->memory);
}

/* Follows a policy that moves in steps, such as one replica fewer at each tick, from its
 * first step `n` to its last. */
static uint32_t
follow_steps(const struct target_ctx *d, uint32_t n)
{
	uint32_t size = d->in.observed, limit = SETTLE_GROWTH_MAX * size;

	if (!d->in.observed_known || n == size || n == d->in.desired)
		return n;
	for (int i = 0; i < SETTLE_STEPS_MAX && n != 0 && n < limit; i++) {
		uint32_t next = next_step(d, size, n);
		/* A large target skips ahead, if the policy still steps on from there. */
		uint32_t ahead = n < size ? n - n / 8 : clamp_replicas(n + n / 8);

		if (n < size ? next >= n : next <= n)
			break;
		if (n < size ? ahead < next && next_step(d, size, ahead) < ahead :
		    ahead > next && next_step(d, size, ahead) > ahead)
			next = ahead;
		n = MIN(next, limit);
	}
	return n;
}

static struct pipeline_version_result
get_result(const struct target_ctx *d, const struct scale_decision *decision)
{
	return (struct pipeline_version_result){ .failure = d->object.failure,
		.text = d->object.text, .desired = decision->desired,
		.settled = scale_settle(d->object.arena, &d->in, d->memory) };
}

void
target_evaluate_shadow(const struct target_ctx *first,
    const struct scale_memory *previous, const struct scale_decision *decision,
    struct pipeline_shadow *shadow)
{
	struct pipeline_version_result *a = &shadow->active_result, *b = &shadow->candidate_result;
	struct pipeline_tick tick = *first->object.tick;
	struct arena *arena = first->object.arena;
	struct target_ctx second = *first;
	struct scale_memory memory = *previous;
	struct scale_decision decided;

	tick.active = shadow->active;
	second.object.tick = &tick;
	second.object.spec_layer = NULL;
	second.object.failure = PIPELINE_OK;
	second.object.text = "";
	object_scale_settings(&second.object, &second.settings);
	shadow->setting = (struct setting_difference){ .name = NULL };
	scale_settings_diff(&first->settings, &second.settings, keep_first, &shadow->setting);
	if (shadow->setting.name != NULL)
		second.input = value_object_with(arena, second.input, value_string_c("spec"),
		    spec_value(arena, &second.object.target->spec, &second.settings));
	second.in.settings = &second.settings;
	second.in.activation = shadow->active.activation;
	second.in.ctx = &second;
	second.memory = &memory;
	if (shadow->memory.used)
		scale_memory_adopt(&memory, &shadow->memory);
	target_decide(&second, &decided);
	shadow->memory = memory;
	shadow->evaluated = true;
	*a = get_result(first, decision);
	*b = get_result(&second, &decided);
	if (a->settled != b->settled) {
		a->settled = follow_steps(first, a->settled);
		b->settled = follow_steps(&second, b->settled);
	}
	setting_layer_free(second.object.spec_layer);
}

/* Circuits */

/* Evaluates the policy on all calls, even if they are too few for the breaker to ask it. */
static void
preview_policy(struct circuit_ctx *d, struct pipeline_circuit_preview *ret)
{
	struct object *object = &d->object;
	struct value input = input_circuit(object, &d->stats, d->streak, &d->breaker);
	struct value settings = VALUE_UNDEF;
	const char *error = evaluate_call_settings(object, input, &settings);
	struct breaker_verdict verdict;

	if (evaluate_circuit_policy(object, input, &verdict) == POLICY_DEFINED)
		ret->admit = verdict.has_admit ? verdict.admit : !verdict.open;
	ret->failure = error != NULL ? PIPELINE_UNUSABLE : object->failure;
	ret->text = error != NULL ? arena_printf(object->arena, "invalid settings: %s", error) :
	    object->text;
	ret->call_settings = call_settings_merge(object->arena, object->spec, settings, NULL);
}

static bool
opens_if_worse(struct circuit_ctx *d)
{
	struct window_stats stats = d->stats;
	struct metric_sums *sums = &stats.sums;
	struct breaker_verdict verdict;

	sums->errors = MIN(sums->errors * NEARLY_PERCENT / 100, sums->requests);
	sums->slow = MIN(sums->slow * NEARLY_PERCENT / 100, sums->requests);
	return sums->errors + sums->slow != 0 && evaluate_circuit_policy(&d->object,
	    input_circuit(&d->object, &stats, d->streak, &d->breaker), &verdict) ==
	    POLICY_DEFINED && verdict.open;
}

void
pipeline_preview_circuit(const struct pipeline_tick *tick, struct value row,
    struct arena *arena, struct pipeline_circuit_preview *ret)
{
	struct circuit_ctx d = { .breaker.state = ROW_CLOSED };
	struct pipeline_result result;
	struct row_circuit circuit;

	*ret = (struct pipeline_circuit_preview){ .failure = PIPELINE_BAD_SPEC, .text = "",
		.admit = 1 };
	row_circuit_read(row, &circuit);
	row = ROW_WRITE(arena, circuit, .key = value_string(circuit.key), .revision = value_int(1),
	    .version = value_int((int64_t)tick->active.version), .spec = circuit.spec.raw);
	row_circuit_read(row, &circuit);
	if (!object_init_circuit(&d.object, tick, &circuit, arena))
		return;
	d.metric_key = d.object.key;
	object_breaker_settings(&d.object, &d.settings);
	circuit_window_read(&d);
	circuit_read_streak(&d);
	preview_policy(&d, ret);
	ret->nearly_opens = ret->admit >= 1 && opens_if_worse(&d);
	ret->settings = d.settings;
	ret->stats = d.stats;
	object_fini(&d.object);
	if (ret->admit >= 1 && d.stats.sums.errors + d.stats.sums.slow == 0 &&
	    circuit.spec.scope != ROW_ZONE)
		return;
	pipeline_circuit(tick, row, arena, &result);
	ret->opens = result.state != ROW_CLOSED;
}
