/* Judges comparisons and calls of built-in functions by what is known about their operands. Rego
 * orders all values, so `0.5 > "0.1"` is no error there: it is silently false. */
#include <strings.h>

#include "api/wire/wire.h"
#include "decision/check/internal.h"

/* A utilization can exceed 1, but a threshold above this one is probably a percentage. */
enum { UTILIZATION_PLAUSIBLE_MAX = 10 };

#define WEEKDAY_CALL "time.weekday()"
enum { WEEKDAY_PREFIX = 2 }; /* These letters identify a day. */

enum { LESS = 1, EQUAL = 2, GREATER = 4 };

static const struct {
	const char *name;
	unsigned holds_if, mirrored; /* The orders of the operands for which it is true. */
} comparisons[] = {
	{ "equal", EQUAL, EQUAL },
	{ "neq", LESS | GREATER, LESS | GREATER },
	{ "lt", LESS, GREATER },
	{ "lte", LESS | EQUAL, GREATER | EQUAL },
	{ "gt", GREATER, LESS },
	{ "gte", GREATER | EQUAL, LESS | EQUAL },
};

static bool
is_ordering(unsigned holds_if)
{
	return holds_if != EQUAL && holds_if != (LESS | GREATER);
}

/* Returns true if a comparison of a value of `domain` with `other` is a mistake. */
static bool
is_mistake(const struct frame *f, const struct domain *domain, unsigned holds_if,
    const struct fact *other)
{
	unsigned possible = 0;
	double number;

	if (domain->types != TYPE_BIT(TYPE_NUMBER) || !value_is_number(other->constant)) {
		if (is_ordering(holds_if))
			return !domain_admits(domain, &(struct fact){ .types = other->types });
		/* `x != null` and `x != ""` are common ways to ask whether x exists. */
		if (holds_if != EQUAL &&
		    (f->is_call || value_eq(other->constant, value_string_c(""))))
			return false;
		return other->constant.tag != VALUE_NULL && !domain_admits(domain, other);
	}
	number = value_to_double(other->constant);
	possible |= domain->least < number ? LESS : 0;
	possible |= domain_admits(domain, other) ? EQUAL : 0;
	possible |= domain->most > number ? GREATER : 0;
	/* `error_rate < 10` always holds, and is the same mistake as `error_rate > 10`. Only a
	 * function may have such a bound for the sake of its other callers. */
	return (possible & holds_if) == 0 || (number > domain->most && !f->is_call);
}

/* For a lookup such as `limits[input.region]`, returns an entry that is no mistake, or else the
 * last one. A single entry proves nothing, because the rule may never select it. */
static struct fact
best_entry(struct frame *f, const struct domain *domain, unsigned holds_if, struct value table)
{
	for (uint32_t i = 0; analysis_step(f->analysis); i++) {
		struct fact entry = fact_from_value(table.pairs[i].val);

		if (i + 1 == table.len || !is_mistake(f, domain, holds_if, &entry))
			return entry;
	}
	return (struct fact){ 0 };
}

static void
warn_of_unlikely_value(struct frame *f, const struct fact *field, unsigned holds_if, struct value v)
{
	struct arena *arena = f->analysis->arena;
	struct str name = str_from_c(field->field);
	double number = value_is_number(v) ? value_to_double(v) : 0;
	struct finding finding = { .loc = f->loc };

	if (v.tag == VALUE_NULL && holds_if == EQUAL && field->types != 0) {
		finding.text = arena_printf(arena, "%s is never null", field->field);
		finding.hint = arena_printf(arena, "to test for its absence, write `not %s`",
		    field->field);
	} else if (number >= UTILIZATION_PLAUSIBLE_MAX &&
	    (str_ends_with(name, STR(".metrics.cpu_avg")) ||
		str_ends_with(name, STR(".metrics.memory_avg")))) {
		finding.text = arena_printf(arena, "%s is compared with %g, which means %g%%",
		    field->field, number, number * 100);
		finding.hint = arena_printf(arena, "it is a fraction: for %g%%, write %g", number,
		    number / 100);
	}
	if (finding.text != NULL)
		analysis_warn(f->analysis, finding);
}

/* Returns true if a timestamp is compared with a time of day, such as "18:00" or "8:00". */
static bool
confuses_times(struct value schema, struct value other)
{
	ptrdiff_t colon = other.tag == VALUE_STRING ? str_find(value_str(other), STR(":"), 0) : -1;

	return (colon == 1 || colon == 2) &&
	    value_eq(wire_get(schema, "format"), value_string_c("date-time"));
}

/* Returns true for a word such as "never", which stands in for a day to switch a condition off. */
static bool
is_placeholder_day(const struct fact *field, const struct domain *days, struct value word)
{
	if (strcmp(field->field, WEEKDAY_CALL) != 0 || word.tag != VALUE_STRING)
		return false;
	for (uint32_t i = 0; word.len >= WEEKDAY_PREFIX && i < days->choices.len; i++) {
		struct str day = value_str(days->choices.items[i]);

		if (strncasecmp(day.p, value_str(word).p, WEEKDAY_PREFIX) == 0)
			return false;
	}
	return true;
}

static void
compare_field(struct frame *f, const struct fact *field, unsigned holds_if,
    const struct fact *other)
{
	struct analysis *a = f->analysis;
	struct finding finding = { .loc = f->loc };
	unsigned wrong = 0;

	if (f->is_call && f->is_optional)
		return;
	for (int kind = 0; kind < INPUT__COUNT; kind++) {
		struct domain domain = domain_from_schema(field->schemas[kind]);
		struct fact operand = *other;
		bool is_time = confuses_times(field->schemas[kind], other->constant);

		if (value_defined(other->table))
			operand = best_entry(f, &domain, holds_if, other->table);
		if (is_placeholder_day(field, &domain, operand.constant))
			return;
		if (!is_time && !is_mistake(f, &domain, holds_if, &operand))
			continue;
		wrong |= INPUT_BIT(kind);
		finding.text = arena_printf(a->arena,
		    "%s is %s, so its comparison with %s always has the same result", field->field,
		    is_time ? "a date with a time" : domain_text(a->arena, &domain),
		    fact_text(a->arena, &operand));
		finding.hint = is_time ?
		    "for the hour, write `time.clock([time.now_ns(), \"UTC\"])[0]`" :
		    domain_hint(a, &domain, &operand);
	}
	if (wrong != 0)
		input_misfit(f, field, wrong, finding);
	else
		warn_of_unlikely_value(f, field, holds_if, other->constant);
}

static bool
is_number_and_string(const struct fact *a, const struct fact *b)
{
	return a->types == TYPE_BIT(TYPE_NUMBER) && b->types == TYPE_BIT(TYPE_STRING);
}

bool
check_comparison(struct frame *f, const char *name, const struct fact *left,
    const struct fact *right)
{
	struct arena *arena = f->analysis->arena;
	size_t i = 0;

	while (strcmp(comparisons[i].name, name) != 0)
		if (++i == ARRAY_LEN(comparisons))
			return false;
	if (value_defined(left->constant) && value_defined(right->constant)) {
		f->summary.is_guarded = true;
		return true;
	}
	if (f->summary.is_guarded && (left->is_named || right->is_named))
		return true;
	if (left->field != NULL)
		compare_field(f, left, comparisons[i].holds_if, right);
	else if (right->field != NULL)
		compare_field(f, right, comparisons[i].mirrored, left);
	else if (is_ordering(comparisons[i].holds_if) &&
	    (is_number_and_string(left, right) || is_number_and_string(right, left)))
		analysis_refuse(f->analysis,
		    (struct finding){ f->loc,
			arena_printf(arena,
			    "the comparison of %s with %s always has the same result",
			    fact_text(arena, left), fact_text(arena, right)),
			"every string is greater than every number; convert it with to_number()" });
	return true;
}

/* Returns true if some value satisfies both conditions. */
static bool
are_compatible(const struct condition *a, const struct condition *b)
{
	const int order = value_cmp(a->constant, b->constant);
	const unsigned low = order < 0 ? a->holds_if : b->holds_if;
	const unsigned high = order < 0 ? b->holds_if : a->holds_if;

	if (order == 0)
		return (low & high) != 0;
	/* The value is below the higher constant, or above the lower one. */
	return (high & LESS) != 0 || (low & GREATER) != 0;
}

void
check_condition(struct frame *f, const char *name, const struct fact *left,
    const struct fact *right)
{
	const struct fact *field = left->field != NULL ? left : right;
	const struct fact *other = field == left ? right : left;
	struct condition condition = { field->field, 0, other->constant };

	/* Two computed keys may select two members, and a named constant may be a switch. */
	if (f->is_optional || f->is_replaced || field->field == NULL ||
	    strpbrk(field->field, "[(") != NULL || !value_defined(other->constant) ||
	    other->is_named)
		return;
	for (size_t i = 0; i < ARRAY_LEN(comparisons); i++)
		if (strcmp(comparisons[i].name, name) == 0)
			condition.holds_if = field == left ? comparisons[i].holds_if :
							     comparisons[i].mirrored;
	if (condition.holds_if == 0)
		return;
	for (size_t i = 0; i < f->conditions.n && analysis_step(f->analysis); i++)
		if (strcmp(f->conditions.items[i].field, condition.field) == 0 &&
		    !are_compatible(&f->conditions.items[i], &condition))
			infer_never_holds(f,
			    arena_printf(f->analysis->arena,
				"its conditions on %s contradict each other", condition.field),
			    "all conditions must hold; for \"or\", write the rule twice");
	avec_push(f->analysis->arena, &f->conditions, condition);
}

void
check_membership(struct frame *f, const struct fact *item, const struct fact *collection)
{
	struct value members = collection->constant;
	/* A range, or a list that serves several fields, may have numbers that do not occur. */
	bool may_have_spare_numbers = item->types == TYPE_BIT(TYPE_NUMBER);

	if (collection->field != NULL && collection->types == TYPE_BIT(TYPE_STRING))
		analysis_refuse(f->analysis,
		    (struct finding){ f->loc,
			arena_printf(f->analysis->arena, "%s is a string, so nothing is `in` it",
			    collection->field),
			"compare it with `==`, or search it with contains()" });
	if (members.tag != VALUE_SET && members.tag != VALUE_ARRAY)
		return;
	f->summary.is_guarded |= value_defined(item->constant);
	for (uint32_t i = 0; item->field != NULL && i < members.len && analysis_step(f->analysis);
	    i++) {
		struct fact member = fact_from_value(members.items[i]);

		if (member.types == item->types && may_have_spare_numbers)
			return;
		/* A mixed set, such as {true, "true"}, allows for either type. */
		if (member.types != item->types &&
		    members.items[0].tag != members.items[members.len - 1].tag)
			continue;
		member.is_named = collection->is_named;
		check_comparison(f, "equal", item, &member);
	}
}

/* Returns the fact about object.get(object, key or path, fallback) for a part of the input. */
static struct fact
get_with_fallback(struct frame *f, const struct fact *args)
{
	struct value key = args[1].constant, fallback = args[2].constant;
	struct value path = key.tag == VALUE_ARRAY ? key : value_array(&key, 1);
	struct fact member = args[0], unknown = { 0 };
	bool had_fallback = f->has_fallback;

	/* A computed key may be a path. */
	if (!value_defined(key))
		return unknown;
	f->has_fallback = true;
	for (uint32_t i = 0; i < path.len && member.field != NULL; i++)
		member = input_select(f, &member, path.items[i]);
	f->has_fallback = had_fallback;
	if (!value_defined(fallback) ||
	    ((fallback.tag == VALUE_OBJECT || fallback.tag == VALUE_ARRAY) && fallback.len != 0))
		return unknown;
	for (int kind = 0; kind < INPUT__COUNT; kind++) {
		struct domain domain = domain_from_schema(member.schemas[kind]);

		if (!domain_admits(&domain, &args[2]))
			return unknown;
	}
	return member;
}

/* The compiler has checked the other arguments, whose types it knows without a schema. */
static void
check_argument(struct frame *f, const char *name, const struct type *type, const struct fact *arg)
{
	struct analysis *a = f->analysis;
	struct domain domain = domain_from_types(types_from_type(type));
	struct domain numbers = domain_from_types(domain.types & TYPE_BIT(TYPE_NUMBER));

	if (arg->field != NULL && !domain_admits(&domain, arg))
		analysis_refuse(a,
		    (struct finding){ f->loc,
			arena_printf(a->arena, "%s: the argument %s must be %s", name,
			    fact_text(a->arena, arg), domain_text(a->arena, &domain)),
			domain_hint(a, &numbers, arg) });
}

static struct fact
weekday_fact(struct arena *arena)
{
	static const char text[] = "{\"enum\": [\"Monday\", \"Tuesday\", \"Wednesday\", "
				   "\"Thursday\", \"Friday\", \"Saturday\", \"Sunday\"]}";
	struct fact fact = { .types = TYPE_BIT(TYPE_STRING), .field = WEEKDAY_CALL };
	struct value schema;

	MUST(value_from_json(arena, str_from_c(text), NULL, &schema, NULL) == OK);
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		fact.schemas[kind] = schema;
	return fact;
}

/* Returns true if `size` is at least the target's size, and `step` a constant above `neutral`. */
static bool
enlarges_size(const struct fact *size, const struct fact *step, double neutral)
{
	struct str field = str_from_c(size->field == NULL ? "" : size->field);

	return (size->exceeds_size || str_eq_c(field, "input.current_replicas") ||
		   str_eq_c(field, "input.ready_replicas")) &&
	    value_is_number(step->constant) && value_to_double(step->constant) > neutral;
}

static bool
result_exceeds_size(const char *name, const struct fact *args)
{
	if (strcmp(name, "plus") == 0)
		return enlarges_size(&args[0], &args[1], 0) || enlarges_size(&args[1], &args[0], 0);
	if (strcmp(name, "mul") == 0)
		return enlarges_size(&args[0], &args[1], 1) || enlarges_size(&args[1], &args[0], 1);
	return strcmp(name, "ceil") == 0 && args[0].exceeds_size;
}

struct fact
check_builtin_call(struct frame *f, const char *name, const struct type *signature,
    const struct fact *args)
{
	struct fact result = { .types = types_from_type(signature->function.result.type) };
	size_t n = signature->function.n;

	if (n == 2 && check_comparison(f, name, &args[0], &args[1]))
		return result;
	for (size_t i = 0; i < n; i++)
		check_argument(f, name, signature->function.args[i].type, &args[i]);
	if (strcmp(name, "internal.member_2") == 0)
		check_membership(f, &args[0], &args[1]);
	if (strcmp(name, "object.get") == 0 && args[0].field != NULL)
		return get_with_fallback(f, args);
	if (strcmp(name, "time.weekday") == 0)
		return weekday_fact(f->analysis->arena);
	result.exceeds_size = result_exceeds_size(name, args);
	/* The operator also subtracts sets. */
	if (strcmp(name, "minus") == 0 && (args[0].types | args[1].types) == TYPE_BIT(TYPE_NUMBER))
		result.types = TYPE_BIT(TYPE_NUMBER);
	return result;
}
