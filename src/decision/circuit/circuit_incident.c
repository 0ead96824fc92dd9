/* Describes a circuit's transitions, and groups them into incidents.
 *
 * An incident lasts while any caller sees a state other than closed, so failed
 * probes and further zones continue it. An ejected instance is not an incident,
 * because callers use the other instances. */
#include "decision/circuit/internal.h"

static const char *
state_name(enum row_state state)
{
	return row_enum_name(ROW_ENUM_state, (int)state);
}

static const char *
elapsed_text(const struct object *object, int64_t since_ns)
{
	long long s = MAX(object_tick_s(object) - since_ns / NS_PER_S, 0);

	if (s < 120)
		return arena_printf(object->arena, "%lld s", s);
	if (s < 7200)
		return arena_printf(object->arena, "%lld min %lld s", s / 60, s % 60);
	return arena_printf(object->arena, "%lld h %lld min", s / 3600, s / 60 % 60);
}

const char *
circuit_scoped_text(const struct circuit_ctx *d, const char *text)
{
	return d->zone.len == 0 ?
	    text :
	    arena_printf(d->object.arena, "%s " STR_FMT ": %s",
		d->object.instance.len != 0 ? "instance" : "zone", STR_ARG(d->zone), text);
}

/* Transitions of one breaker */

static bool
awaits_probes(const struct breaker *b)
{
	return b->state != ROW_CLOSED && b->stage == BREAKER_PROBES && b->step == 0;
}

static bool
probes_failed(const struct circuit_ctx *d)
{
	return awaits_probes(&d->previous) && d->previous.state == ROW_HALF_OPEN &&
	    d->breaker.opens != d->previous.opens &&
	    !(breaker_is_held_by_rule(&d->breaker) && d->in.rule.ignores_calls);
}

/* Returns when the breaker left the closed state, which is when it froze its input. */
static int64_t
outage_start_ns(const struct circuit_ctx *d)
{
	struct row_input frozen;
	int64_t ns;

	row_input_read(d->state.frozen, &frozen);
	return frozen.time.tag == VALUE_STRING && clock_parse_rfc3339(value_str(frozen.time), &ns) ?
	    ns :
	    d->previous.since_ns;
}

static void
add_change(const struct circuit_ctx *d, bool with_duration, struct buf *out)
{
	enum row_state from = d->previous.state, to = d->breaker.state;

	buf_add_c(out, circuit_scoped_text(d, ""));
	if (from != to)
		buf_printf(out, "%s -> %s: ", state_name(from), state_name(to));
	buf_add_c(out, d->decision.reason);
	if (with_duration && from != ROW_CLOSED && to == ROW_CLOSED)
		buf_printf(out, ", and the outage lasted %s",
		    elapsed_text(&d->object, outage_start_ns(d)));
}

/* Incidents */

static bool
is_ongoing(const struct row_incident *incident)
{
	return incident->known && incident->end == 0;
}

/* Returns the reason without its last clause, if that begins with "so" and names the reaction. */
static struct str
incident_cause(const struct circuit_ctx *primary)
{
	const struct object *object = &primary->object;
	const char *reason, *reaction = NULL;

	if (object->override != NULL)
		return str_from_c(object_override_text(object));
	if (!primary->decision.changed)
		return object->circuit->reason;
	reason = one_line(object->arena,
	    str_from_c(circuit_scoped_text(primary, primary->decision.reason)));
	for (const char *p = reason; (p = strstr(p, ", so ")) != NULL; p++)
		reaction = p;
	return reaction == NULL ? str_from_c(reason) :
				  str_from(reason, (size_t)(reaction - reason));
}

void
incident_update(struct breaker_set *set, const struct circuit_ctx *primary,
    enum row_state effective)
{
	struct row_incident *incident = &set->incident;
	struct arena *arena = primary->object.arena;
	int64_t now_ns = primary->object.tick->tick_ns;
	struct row_status status;

	row_status_read(set->row.status, &status);
	*incident = status.incident;
	set->effective = effective;
	if (!is_ongoing(incident) && effective == ROW_CLOSED)
		return;
	if (!is_ongoing(incident))
		*incident = (struct row_incident){
			.known = true, .start = now_ns, .cause = incident_cause(primary)
		};
	/* A rule can take over an incident that the default verdict has begun. */
	if (breaker_is_held_by_rule(&primary->breaker) &&
	    !breaker_is_held_by_rule(&primary->previous) && primary->previous.state != ROW_CLOSED)
		incident->cause = incident_cause(primary);
	if (effective == ROW_CLOSED)
		incident->end = now_ns;
	for (size_t i = 0; i < (set->by_instance ? 1 : set->n); i++)
		incident->failed_rounds += probes_failed(&set->items[i]);
	incident->raw = ROW_WRITE(arena, incident, .start = value_int(incident->start),
	    .end = incident->end == 0 ? VALUE_UNDEF : value_int(incident->end),
	    .cause = row_text(incident->cause),
	    .failed_rounds = value_number_from_u64(arena, incident->failed_rounds));
}

static void
add_summary(const struct breaker_set *set, struct buf *out)
{
	const struct row_incident *incident = &set->incident;
	const struct object *object = &set->items[0].object;
	bool ends = incident->end == object->tick->tick_ns;

	if (!ends && (!is_ongoing(incident) || incident->start == object->tick->tick_ns))
		return;
	buf_printf(out, ", and the outage %s %s", ends ? "lasted" : "has lasted",
	    elapsed_text(object, incident->start));
	if (incident->failed_rounds != 0)
		buf_printf(out, " (%llu failed probe round%s)",
		    (unsigned long long)incident->failed_rounds,
		    incident->failed_rounds == 1 ? "" : "s");
}

/* Decisions */

/* Returns the state that callers saw according to the previous decision. */
static struct str
recorded_state(const struct breaker_set *set)
{
	struct row_circuit row = set->row;
	struct row_status status;

	row_status_read(row.status, &status);
	row.mode = ROW_AUTO;
	row.stop.known = false;
	return status.state.len != 0 ? status.state :
				       str_from_c(state_name(circuit_effective_state(&row)));
}

const char *
circuit_reason(const struct breaker_set *set, const char *note)
{
	const struct circuit_ctx *first = &set->items[0];
	struct str before = recorded_state(set);
	struct buf text = { 0 };
	const char *line;

	if (note != NULL && !str_eq_c(before, state_name(set->effective)))
		buf_printf(&text, STR_FMT " -> %s: ", STR_ARG(before), state_name(set->effective));
	if (note != NULL)
		buf_add_c(&text, note);
	for (size_t i = 0; i < set->n; i++) {
		if (!set->items[i].decision.changed)
			continue;
		buf_add_c(&text,
		    text.len != 0			       ? "; " :
			first->breaker.mode == BREAKER_OBSERVE ? "observe mode: " :
								 "");
		add_change(&set->items[i],
		    set->incident.end != first->object.tick->tick_ns &&
			set->items[i].previous.forced_closed_ns == 0,
		    &text);
	}
	add_summary(set, &text);
	line = one_line(first->object.arena, buf_str(&text));
	buf_fini(&text);
	return line;
}

bool
circuit_only_probes(const struct breaker_set *set)
{
	bool changed = false;

	for (size_t i = 0; i < set->n; i++) {
		const struct circuit_ctx *d = &set->items[i];

		if (d->decision.changed &&
		    !(awaits_probes(&d->previous) && awaits_probes(&d->breaker)))
			return false;
		if (d->decision.changed && d->in.rule.is_replaced && d->breaker.state == ROW_OPEN)
			return false;
		changed |= d->decision.changed;
	}
	return changed;
}

/* Of repeated probes, only the failed rounds 1, 2, 4, 8 and so on stand out. */
static enum tick_transition
breaker_transition(const struct circuit_ctx *d)
{
	unsigned rounds = d->breaker.failed_rounds;

	if (d->previous.state == d->breaker.state && d->previous.stage == d->breaker.stage)
		return TRANSITION_NONE;
	if (d->previous.state == ROW_CLOSED)
		return TRANSITION_TRIP;
	if (!awaits_probes(&d->previous) || !awaits_probes(&d->breaker) || rounds == 0 ||
	    (probes_failed(d) && (rounds & (rounds - 1)) == 0))
		return TRANSITION_PROGRESS;
	return TRANSITION_REPEATED;
}

enum tick_transition
circuit_transition(const struct breaker_set *set)
{
	enum tick_transition ret = TRANSITION_NONE;

	for (size_t i = 0; i < set->n; i++)
		ret = MAX(ret, breaker_transition(&set->items[i]));
	return ret;
}
