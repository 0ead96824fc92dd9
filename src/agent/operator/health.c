/* Every type of problem takes this one path into the status, so a new one needs no code here. */
#include "agent/operator/health.h"

#include <ctype.h>

#include "agent/operator/stored_json.h"
#include "api/bounded_list.h"
#include "api/problem.h"

enum { RULE_BYTES_MAX = 12 << 10 }; /* Of JSON, which holds about 100 rules. */

static struct value
count_or_undefined(struct arena *arena, uint64_t n)
{
	return n == 0 ? VALUE_UNDEF : wire_u64(arena, n);
}

/* The API server refuses a status with a field that a later controller has added. */
static struct value
select_items(struct arena *arena, struct value list, const char *const fields[], size_t n_fields,
    struct value files)
{
	VEC(struct value) items = { 0 };

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (!value_defined(files) ||
		    value_defined(value_get(files,
			value_string(k8s_string(list.items[i], "file")))))
			avec_push(arena, &items,
			    wire_select_fields(arena, list.items[i], fields, n_fields));
	return value_array(items.items, items.n);
}

void
resource_set_health(struct resource *r, struct value health, struct value files)
{
	static const char *const problem_fields[] = { "type", "severity", "summary", "cause",
		"remedy" };
	static const char *const rule_fields[] = { "rule", "reason", "file", "line", "matches",
		"evaluated" };
	struct value problems, rules, listed;
	struct wire_resource_health read;
	struct arena *arena;

	if (health.tag != VALUE_OBJECT)
		return;
	arena = arena_new();
	wire_resource_health_read(health, &read);
	problems = select_items(arena, read.problems, problem_fields, ARRAY_LEN(problem_fields),
	    VALUE_UNDEF);
	rules = select_items(arena, read.rules, rule_fields, ARRAY_LEN(rule_fields), files);
	listed = bounded_list(rules.items, rules.len, RULE_BYTES_MAX);
	stored_json_set(&r->health,
	    OBJECT(arena, { "problems", problems.len == 0 ? VALUE_UNDEF : problems },
		{ "omittedProblems", count_or_undefined(arena, read.omitted_problems) },
		{ "rules", listed.len == 0 ? VALUE_UNDEF : listed },
		{ "omittedRules",
		    count_or_undefined(arena, read.omitted_rules + rules.len - listed.len) },
		{ "emptyScope", read.empty_scope ? value_bool(true) : VALUE_UNDEF }),
	    RESOURCE_STATUS_MAX);
	arena_free(arena);
}

/* Adds a warning, after the critical problems. Does nothing if `cause` is NULL. */
static struct value
with_warning(struct arena *arena, struct value fields, enum problem_type type, const char *summary,
    const char *cause, const char *remedy)
{
	struct value old = k8s_array(fields, "problems"), *items;
	uint32_t at = 0;

	if (cause == NULL)
		return fields;
	items = arena_array(arena, (size_t)old.len + 1, sizeof(*items));
	while (at < old.len &&
	    str_eq_c(k8s_string(old.items[at], "severity"),
		problem_severity_names[SEVERITY_CRITICAL]))
		at++;
	for (uint32_t i = 0; i < old.len; i++)
		items[i + (i >= at)] = old.items[i];
	items[at] = OBJECT(arena, { "type", value_string_c(problem_types[type].name) },
	    { "severity", value_string_c(problem_severity_names[SEVERITY_WARNING]) },
	    { "summary", value_string_c(summary) }, { "cause", value_string_c(cause) },
	    { "remedy", value_string_c(remedy) });
	return value_object_with(arena, fields, value_string_c("problems"),
	    value_array(items, (size_t)old.len + 1));
}

struct value
resource_health_fields(const struct resource *r, struct value old, struct arena *arena)
{
	static const char *const names[] = { "problems", "omittedProblems", "rules", "omittedRules",
		"emptyScope" };
	struct value fields = stored_json_get(arena, r->health);

	/* After a restart or a change of the leader, a problem must not look resolved. */
	if (!value_defined(fields))
		return old.tag == VALUE_OBJECT ?
		    wire_select_fields(arena, old, names, ARRAY_LEN(names)) :
		    value_object_from(NULL, 0);
	fields = with_warning(arena, fields, PROBLEM_QUOTA_REACHED,
	    "Rules do not see all labels of this resource", r->omitted_labels.message,
	    "Remove the labels that nothing needs.");
	return with_warning(arena, fields, PROBLEM_POLICY_FAILING,
	    "A rule of this RuleSet fails at run time", r->rules.failure.message,
	    "Correct the rule, or the data or the parameters that it reads.");
}

bool
problem_needs_attention(struct value problem)
{
	return !str_eq_c(k8s_string(problem, "severity"), problem_severity_names[SEVERITY_INFO]);
}

const char *
problem_reason(struct value problem, struct arena *arena)
{
	struct str type = k8s_string(problem, "type");
	char *reason = arena_zalloc(arena, type.len + 1);
	size_t n = 0;

	for (size_t i = 0; i < type.len; i++)
		if (isalnum((unsigned char)type.p[i]))
			reason[n++] = i == 0 || type.p[i - 1] == '_' ?
			    (char)toupper((unsigned char)type.p[i]) :
			    type.p[i];
	return reason;
}

const char *
problem_message(struct value problem, struct arena *arena)
{
	return arena_printf(arena, STR_FMT ". " STR_FMT, STR_ARG(k8s_string(problem, "summary")),
	    STR_ARG(k8s_string(problem, "cause")));
}
