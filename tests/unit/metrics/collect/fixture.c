/* Test fixture: a collector sink that records everything it receives. */
#include "fixture.h"

#include "rego/tool.h"

static struct gather_name *
get_totals(struct gather *recorder, struct str name)
{
	struct gather_name *n;
	size_t i;

	for (i = 0; i < recorder->n_names; i++)
		if (str_eq_c(name, recorder->names[i].name))
			return &recorder->names[i];
	assert_true(recorder->n_names < GATHER_NAMES_MAX &&
	    name.len <= SOURCE_NAME_MAX);
	n = &recorder->names[recorder->n_names++];
	memcpy(n->name, name.p, name.len);
	return n;
}

static void
add_sums(struct signal_sums *to, const struct signal_sums *from)
{
	to->requests += from->requests;
	to->errors += from->errors;
	to->slow += from->slow;
	to->rejected += from->rejected;
	to->health += from->health;
	to->cpu_sum += from->cpu_sum;
	to->cpu_n += from->cpu_n;
	to->memory_sum += from->memory_sum;
	to->memory_n += from->memory_n;
}

static bool
on_update(void *arg, const struct source_take *update)
{
	struct gather *recorder = arg;
	struct gather_name *n;
	size_t i;

	if (recorder->unknown != NULL && str_eq_c(update->name, recorder->unknown))
		return false;
	n = get_totals(recorder, update->name);
	n->circuit = update->object == ROW_CIRCUIT;
	n->takes++;
	add_sums(&n->sums, &update->sums);
	for (i = 0; i < update->n_latency; i++) {
		assert_true(i == 0 ||
		    update->latency[i - 1].index < update->latency[i].index);
		assert_true(update->latency[i].count != 0);
		hist_add(&n->latency, update->latency[i].index,
		    update->latency[i].count);
	}
	for (i = 0; i < update->n_gauges; i++) {
		assert_true(str_eq_c(update->gauges[i].name, "depth"));
		n->gauge = update->gauges[i].value;
		n->n_gauges++;
	}
	if (update->has_replicas)
		n->replicas = update->replicas;
	if (update->has_ready)
		n->ready = update->ready;
	return true;
}

static void
on_count(void *arg, const char *source, enum source_fate outcome, uint64_t n)
{
	struct gather *recorder = arg;

	assert_true(source != NULL && source[0] != '\0');
	recorder->fates[outcome] += n;
}

static void
on_metric(void *arg, const char *source, const char *what, double value)
{
	struct gather *recorder = arg;
	size_t i;

	UNUSED(source);
	for (i = 0; i < recorder->n_facts; i++)
		if (strcmp(recorder->facts[i].what, what) == 0)
			break;
	assert_true(i < GATHER_FACTS_MAX);
	recorder->n_facts = MAX(recorder->n_facts, i + 1);
	IGNORE_RESULT(snprintf(recorder->facts[i].what,
	    sizeof(recorder->facts[i].what), "%s", what));
	recorder->facts[i].value = value;
}

void
gather_init(struct gather *recorder)
{
	*recorder = (struct gather){ .owner = { on_update, on_count,
	    on_metric, recorder } };
}

const struct gather_name *
gather_get(const struct gather *recorder, const char *name)
{
	static const struct gather_name none;
	size_t i;

	for (i = 0; i < recorder->n_names; i++)
		if (strcmp(recorder->names[i].name, name) == 0)
			return &recorder->names[i];
	return &none;
}

double
gather_fact(const struct gather *recorder, const char *what)
{
	size_t i;

	for (i = 0; i < recorder->n_facts; i++)
		if (strcmp(recorder->facts[i].what, what) == 0)
			return recorder->facts[i].value;
	return -1;
}

struct value
gather_yaml(struct arena *arena, const char *yaml)
{
	struct diag diag = { 0 };
	struct value v;

	if (yaml_to_value(arena, str_from_c(yaml), NULL, &v, &diag) != OK)
		fail_msg("%s", diag.text);
	return v;
}

struct source_rules
gather_rules(struct arena *arena, const char *yaml, double unit_us)
{
	struct source_rules rules = { 0 };
	struct diag diag = { 0 };

	if (source_rules_parse(arena, gather_yaml(arena, yaml), unit_us,
	    &rules, &diag) != OK)
		fail_msg("%s", diag.text);
	return rules;
}
