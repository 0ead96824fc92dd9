/* An owner of sources that keeps what it is told. */
#include "fixture.h"

#include "rego/tool.h"

static struct gather_name *
name_of(struct gather *gather, struct str name)
{
	struct gather_name *n;
	size_t i;

	for (i = 0; i < gather->n_names; i++)
		if (str_eq_c(name, gather->names[i].name))
			return &gather->names[i];
	assert_true(gather->n_names < GATHER_NAMES_MAX &&
	    name.len <= SOURCE_NAME_MAX);
	n = &gather->names[gather->n_names++];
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
gather_take(void *arg, const struct source_take *take)
{
	struct gather *gather = arg;
	struct gather_name *n;
	size_t i;

	if (gather->unknown != NULL && str_eq_c(take->name, gather->unknown))
		return false;
	n = name_of(gather, take->name);
	n->circuit = take->object == ROW_CIRCUIT;
	n->takes++;
	add_sums(&n->sums, &take->sums);
	for (i = 0; i < take->n_latency; i++) {
		assert_true(i == 0 ||
		    take->latency[i - 1].index < take->latency[i].index);
		assert_true(take->latency[i].count != 0);
		hist_add(&n->latency, take->latency[i].index,
		    take->latency[i].count);
	}
	for (i = 0; i < take->n_gauges; i++) {
		assert_true(str_eq_c(take->gauges[i].name, "depth"));
		n->gauge = take->gauges[i].value;
		n->n_gauges++;
	}
	if (take->has_replicas)
		n->replicas = take->replicas;
	if (take->has_ready)
		n->ready = take->ready;
	return true;
}

static void
gather_count(void *arg, const char *source, enum source_fate fate, uint64_t n)
{
	struct gather *gather = arg;

	assert_true(source != NULL && source[0] != '\0');
	gather->fates[fate] += n;
}

static void
gather_told(void *arg, const char *source, const char *what, double value)
{
	struct gather *gather = arg;
	size_t i;

	UNUSED(source);
	for (i = 0; i < gather->n_facts; i++)
		if (strcmp(gather->facts[i].what, what) == 0)
			break;
	assert_true(i < GATHER_FACTS_MAX);
	gather->n_facts = MAX(gather->n_facts, i + 1);
	IGNORE_RESULT(snprintf(gather->facts[i].what, sizeof(gather->facts[i].what),
	    "%s", what));
	gather->facts[i].value = value;
}

void
gather_init(struct gather *gather)
{
	*gather = (struct gather){ .owner = { gather_take, gather_count,
	    gather_told, gather } };
}

const struct gather_name *
gather_get(const struct gather *gather, const char *name)
{
	static const struct gather_name none;
	size_t i;

	for (i = 0; i < gather->n_names; i++)
		if (strcmp(gather->names[i].name, name) == 0)
			return &gather->names[i];
	return &none;
}

double
gather_fact(const struct gather *gather, const char *what)
{
	size_t i;

	for (i = 0; i < gather->n_facts; i++)
		if (strcmp(gather->facts[i].what, what) == 0)
			return gather->facts[i].value;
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
