/* Rules: patterns, names made of what they matched, and what a number becomes.
 *
 * A pattern is matched with the last star only on trial: what a star before it
 * stands for is always the shortest that fits, so that matching takes at most
 * pattern times text steps. */
#include "metrics/collect/mapping.h"

#include <assert.h>
#include <math.h>

#include "api/wire/wire.h"

enum { CAPTURES_MAX = 9 };
#define COUNT_MAX 1e9 /* that one sample may stand for */
#define US_MAX 86400e6

static const struct {
	const char *name;
	enum source_kind kind;
} signals[SOURCE_SIGNAL__COUNT] = {
#define X(ident, name, kind, what) \
	[SOURCE_SIGNAL_##ident] = { name, SOURCE_KIND_##kind },
#include "metrics/collect/signal.def"
#undef X
};

static const struct {
	const char *name;
	double us;
} units[] = {
	{ "s", 1e6 }, { "ms", 1e3 }, { "us", 1 }, { "ns", 1e-3 },
};

/* -- patterns ------------------------------------------------------------- */

struct captures {
	struct str items[CAPTURES_MAX];
	size_t n; /* stars so far, those past the ninth too */
};

static void
captures_set(struct captures *c, size_t star, const char *from, const char *to)
{
	if (star >= 1 && star <= CAPTURES_MAX)
		c->items[star - 1] = str_from(from, (size_t)(to - from));
}

/* `barrier` is what a star never stands for; 0 = there is none. */
static bool
glob(struct str pattern, struct str text, char barrier, struct captures *c)
{
	const char *p = pattern.p, *p_end = p + pattern.len;
	const char *t = text.p, *t_end = t + text.len;
	const char *star = NULL, *from = NULL, *reached = NULL;

	*c = (struct captures){ 0 };
	while (t < t_end || p < p_end) {
		if (p < p_end && *p == '*') {
			captures_set(c, c->n, from, reached);
			c->n++;
			star = ++p;
			from = reached = t;
		} else if (p < p_end && t < t_end && *p == *t) {
			p++;
			t++;
		} else if (star != NULL && reached < t_end &&
		    (barrier == '\0' || *reached != barrier)) {
			p = star; /* the last star takes one more */
			t = ++reached;
		} else {
			return false;
		}
	}
	captures_set(c, c->n, from, reached);
	return true;
}

static const struct source_label *
label_find(const struct source_sample *sample, struct str name)
{
	size_t i;

	for (i = 0; i < sample->n_labels; i++)
		if (str_eq(sample->labels[i].name, name))
			return &sample->labels[i];
	return NULL;
}

/* What stands behind a '$': 0 when it is nothing known. */
static size_t
expand_one(struct str rest, const struct source_sample *sample,
    const struct captures *c, struct str *ret)
{
	const struct source_label *label;
	ptrdiff_t end;

	if (rest.len == 0)
		return 0;
	if (rest.p[0] == '$') {
		*ret = STR("$");
		return 1;
	}
	if (rest.p[0] >= '1' && rest.p[0] <= '9') {
		size_t i = (size_t)(rest.p[0] - '1');

		if (i >= c->n)
			return 0;
		*ret = c->items[i];
		return 1;
	}
	end = rest.p[0] == '{' ? str_find(rest, STR("}"), 0) : -1;
	if (end < 0)
		return 0;
	label = label_find(sample, str_from(rest.p + 1, (size_t)end - 1));
	if (label == NULL)
		return 0;
	*ret = label->value;
	return (size_t)end + 1;
}

static bool
expand(struct str to, const struct source_sample *sample,
    const struct captures *c, struct buf *out)
{
	struct str part;
	size_t i, len;

	buf_clear(out);
	for (i = 0; i < to.len; i++) {
		if (to.p[i] != '$') {
			buf_add_byte(out, to.p[i]);
			continue;
		}
		len = expand_one(str_from(to.p + i + 1, to.len - i - 1), sample,
		    c, &part);
		if (len == 0 || out->len + part.len > SOURCE_NAME_MAX)
			return false;
		buf_add_str(out, part);
		i += len;
	}
	return out->len != 0 && out->len <= SOURCE_NAME_MAX;
}

bool
source_rule_wants(const struct source_rule *rule,
    const struct source_sample *sample, struct buf *to)
{
	struct captures captures, ignored;
	size_t i;

	if (!glob(rule->match, sample->name, '.', &captures))
		return false;
	for (i = 0; i < rule->n_tags; i++) {
		const struct source_label *label = label_find(sample,
		    rule->tags[i].name);

		if (label == NULL ||
		    !glob(rule->tags[i].value, label->value, '\0', &ignored))
			return false;
	}
	return expand(rule->to, sample, &captures, to);
}

/* -- what a number becomes ------------------------------------------------ */

static void
draft_start(const struct source_rule *rule, struct str to,
    struct source_draft *draft)
{
	draft->take = (struct source_take){ .object = rule->object,
		.name = to, .latency = draft->pairs };
}

bool
source_draft_count(struct source_rule *rule, double n, struct str to,
    struct source_draft *draft)
{
	struct signal_sums *sums = &draft->take.sums;
	uint64_t whole;

	assert(rule->kind == SOURCE_KIND_COUNT);
	draft_start(rule, to, draft);
	if (!(n >= 0) || n > COUNT_MAX)
		return false;
	n += rule->rest;
	whole = (uint64_t)n;
	rule->rest = n - (double)whole;
	switch (rule->signal) {
	case SOURCE_SIGNAL_REQUESTS:
		sums->requests = whole;
		break;
	case SOURCE_SIGNAL_FAILURES:
		sums->requests = sums->errors = whole;
		break;
	case SOURCE_SIGNAL_ERRORS:
		sums->errors = whole;
		break;
	case SOURCE_SIGNAL_SLOW:
		sums->slow = whole;
		break;
	case SOURCE_SIGNAL_REJECTED:
		sums->rejected = whole;
		break;
	case SOURCE_SIGNAL_HEALTH:
		sums->health = whole;
		break;
	case SOURCE_SIGNAL_NEUTRAL:
		draft->take.neutral = whole;
		break;
	default:
		assert(false);
	}
	return true;
}

void
source_draft_times(const struct source_rule *rule, struct str to,
    struct source_draft *draft)
{
	assert(rule->kind == SOURCE_KIND_TIME);
	draft_start(rule, to, draft);
}

/* Indices come in ascending order; the same one may come again. */
static void
draft_add(struct source_draft *draft, unsigned index, uint64_t n)
{
	struct source_take *take = &draft->take;
	struct hist_pair *last = draft->pairs + take->n_latency - 1;

	if (n == 0)
		return;
	if (take->n_latency != 0 && last->index == index) {
		last->count = (uint32_t)MIN(last->count + n,
		    (uint64_t)COUNT_MAX);
		return;
	}
	assert(take->n_latency < SOURCE_PAIRS_MAX &&
	    (take->n_latency == 0 || last->index < index));
	draft->pairs[take->n_latency++] = (struct hist_pair){ (uint16_t)index,
		(uint32_t)n };
}

/* The share of a range that lies at or below `us`. */
static double
share_below(double low, double high, double us)
{
	if (us <= low)
		return 0;
	return us >= high ? 1 : (us - low) / (high - low);
}

bool
source_draft_range(const struct source_rule *rule, double low, double high,
    uint64_t n, struct source_draft *draft)
{
	struct signal_sums *sums = &draft->take.sums;
	unsigned i, first, last;
	uint64_t before = 0, upto;

	low = MAX(low * rule->scale, 0.0);
	high *= rule->scale;
	if (!(high >= 0) || !(low <= high) || n > (uint64_t)COUNT_MAX)
		return false;
	high = MIN(high, US_MAX);
	low = MIN(low, high);
	if (rule->signal == SOURCE_SIGNAL_CALLS) {
		sums->requests += n;
		if (rule->slow_us > 0)
			sums->slow += n - (uint64_t)llround((double)n *
			    share_below(low, high, rule->slow_us));
	}
	first = hist_index(low);
	last = hist_index(high);
	for (i = first; i <= last; i++, before = upto) {
		upto = i == last ? n : (uint64_t)llround((double)n *
		    share_below(low, high, exp2((i + 1) / (double)(1 << HIST_SCALE))));
		draft_add(draft, i, upto - before);
	}
	return true;
}

bool
source_draft_time(const struct source_rule *rule, double duration, double n,
    struct str to, struct source_draft *draft)
{
	source_draft_times(rule, to, draft);
	if (!(duration >= 0) || !isfinite(duration) || !(n >= 1) ||
	    n > COUNT_MAX)
		return false;
	return source_draft_range(rule, duration, duration,
	    (uint64_t)llround(n), draft);
}

bool
source_draft_gauge(const struct source_rule *rule, double value, struct str to,
    struct source_draft *draft)
{
	struct source_take *take = &draft->take;

	assert(rule->kind == SOURCE_KIND_GAUGE);
	draft_start(rule, to, draft);
	value *= rule->scale;
	if (rule->signal == SOURCE_SIGNAL_GAUGE) {
		if (!(fabs(value) <= SIGNAL_NUMBER_MAX))
			return false;
		draft->gauge = (struct signal_gauge){ rule->name, value };
		take->gauges = &draft->gauge;
		take->n_gauges = 1;
		return true;
	}
	if (!(value >= 0) || value > SIGNAL_GAUGE_MAX)
		return false;
	if (rule->signal == SOURCE_SIGNAL_CPU) {
		take->sums.cpu_sum = value;
		take->sums.cpu_n = 1;
	} else if (rule->signal == SOURCE_SIGNAL_MEMORY) {
		take->sums.memory_sum = value;
		take->sums.memory_n = 1;
	} else if (rule->signal == SOURCE_SIGNAL_READY) {
		take->has_ready = true;
		take->ready = (uint64_t)llround(value);
	} else {
		take->has_replicas = true;
		take->replicas = (uint64_t)llround(value);
	}
	return true;
}

/* -- reading them --------------------------------------------------------- */

WIRE_STRUCT(rule_said, SOURCE_KEYS_RULE)
static const struct wire_spec rule_fields[] = { SOURCE_KEYS_RULE(WIRE_SPEC) };

/* A positive number; absent = `fallback`. */
static enum err
get_positive(struct value field, const char *name, double fallback, double *ret,
    struct diag *diag)
{
	double d = value_to_double(field);

	if (!value_defined(field)) {
		*ret = fallback;
		return OK;
	}
	if (!value_is_number(field) || !(d > 0) || d > 1e12)
		return err_set(diag, ERR_INVAL,
		    "\"%s\" is not a positive number", name);
	*ret = d;
	return OK;
}

static enum err
parse_signal(struct str name, struct source_rule *rule, struct diag *diag)
{
	size_t i;

	for (i = 0; i < SOURCE_SIGNAL__COUNT; i++)
		if (str_eq_c(name, signals[i].name))
			break;
	if (i == SOURCE_SIGNAL__COUNT)
		return err_set(diag, ERR_INVAL, "\"signal\": " STR_FMT " is "
		    "none of "
#define X(ident, text, kind, what) text " "
#include "metrics/collect/signal.def"
#undef X
		    , STR_ARG(name));
	rule->signal = (enum source_signal)i;
	rule->kind = signals[i].kind;
	return OK;
}

static enum err
parse_unit(const struct rule_said *said, double unit_us,
    struct source_rule *rule, struct diag *diag)
{
	struct str unit = said->unit;
	double slow_ms = 0;
	size_t i;
	enum err e = get_positive(said->scale, "scale", 1, &rule->scale, diag);

	if (e == OK)
		e = get_positive(said->slow_ms, "slow_ms", 0, &slow_ms, diag);
	if (e != OK)
		return e;
	rule->slow_us = slow_ms * 1e3;
	if (rule->kind == SOURCE_KIND_TIME)
		rule->scale *= unit_us;
	if (unit.len == 0)
		return OK;
	for (i = 0; i < ARRAY_LEN(units); i++)
		if (str_eq_c(unit, units[i].name)) {
			rule->scale *= units[i].us / unit_us;
			return OK;
		}
	return err_set(diag, ERR_INVAL, "\"unit\": " STR_FMT " is none of "
	    "s, ms, us, ns", STR_ARG(unit));
}

static enum err
parse_tags(struct arena *arena, struct value tags, struct source_rule *rule,
    struct diag *diag)
{
	uint32_t i;

	if (tags.tag != VALUE_OBJECT)
		return OK;
	if (tags.len > SOURCE_TAGS_MAX)
		return err_set(diag, ERR_LIMIT, "more than %d tags",
		    SOURCE_TAGS_MAX);
	rule->tags = arena_array(arena, tags.len, sizeof(*rule->tags));
	for (i = 0; i < tags.len; i++) {
		struct value pattern = tags.pairs[i].val;
		struct buf text = { 0 };

		if (value_is_collection(pattern))
			return err_set(diag, ERR_INVAL,
			    "\"tags\": text to text expected");
		if (pattern.tag == VALUE_STRING)
			buf_add_str(&text, value_str(pattern));
		else
			value_to_json(pattern, JSON_COMPACT, &text);
		rule->tags[rule->n_tags++] = (struct source_label){
			value_str(tags.pairs[i].key), str_from(arena_strndup(
			    arena, text.data, text.len), text.len) };
		buf_fini(&text);
	}
	return OK;
}

static enum err
check_names(const struct source_rule *rule, struct str target,
    struct str circuit, struct diag *diag)
{
	if (rule->match.len == 0 || rule->match.len > SOURCE_NAME_MAX)
		return err_set(diag, ERR_INVAL, "\"match\": 1 to %d bytes",
		    SOURCE_NAME_MAX);
	if ((target.len == 0) == (circuit.len == 0))
		return err_set(diag, ERR_INVAL,
		    "one of \"target\" and \"circuit\" is due");
	if (rule->to.len > SOURCE_NAME_MAX)
		return err_set(diag, ERR_INVAL, "\"%s\": 1 to %d bytes",
		    row_word(ROW_WORDS_object, (int)rule->object), SOURCE_NAME_MAX);
	if (rule->object == ROW_CIRCUIT && rule->kind == SOURCE_KIND_GAUGE)
		return err_set(diag, ERR_INVAL,
		    "\"signal\": a circuit has no %s",
		    signals[rule->signal].name);
	if (rule->counter && rule->kind != SOURCE_KIND_GAUGE)
		return err_set(diag, ERR_INVAL, "\"counter\": only of "
		    "gauges");
	if ((rule->signal == SOURCE_SIGNAL_GAUGE) != (rule->name.len != 0) ||
	    rule->name.len > SIGNAL_GAUGE_NAME_MAX)
		return err_set(diag, ERR_INVAL, "\"name\": 1 to %d bytes, of "
		    "signal gauge and of no other", SIGNAL_GAUGE_NAME_MAX);
	return OK;
}

static enum err
parse_rule(struct arena *arena, struct value v, double unit_us,
    struct source_rule *ret, struct diag *diag)
{
	struct rule_said said;
	enum err e = wire_check(v, rule_fields, ARRAY_LEN(rule_fields), "rule",
	    diag);

	rule_said_read(v, &said);
	*ret = (struct source_rule){ 0 };
	if (e == OK)
		e = parse_signal(said.signal, ret, diag);
	if (e == OK)
		e = parse_unit(&said, unit_us, ret, diag);
	if (e == OK)
		e = parse_tags(arena, said.tags, ret, diag);
	if (e != OK)
		return e;
	ret->match = said.match;
	ret->object = said.circuit.len != 0 ? ROW_CIRCUIT : ROW_TARGET;
	ret->to = said.circuit.len != 0 ? said.circuit : said.target;
	ret->name = said.name;
	ret->counter = said.counter;
	return check_names(ret, said.target, said.circuit, diag);
}

enum err
source_rules_parse(struct arena *arena, struct value list, double unit_us,
    struct source_rules *ret, struct diag *diag)
{
	struct source_rules rules = { 0 };
	struct diag inner = { 0 };
	uint32_t i;
	enum err e;

	if (list.tag != VALUE_ARRAY || list.len == 0)
		return err_set(diag, ERR_INVAL,
		    "rules: a list of at least one rule is due");
	if (list.len > SOURCE_RULES_MAX)
		return err_set(diag, ERR_LIMIT, "rules: more than %d",
		    SOURCE_RULES_MAX);
	rules.items = arena_array(arena, list.len, sizeof(*rules.items));
	for (i = 0; i < list.len; i++) {
		e = parse_rule(arena, list.items[i], unit_us,
		    &rules.items[rules.n++], &inner);
		if (e != OK)
			return err_set(diag, e, "rules[%u]: %.900s", i,
			    inner.text);
	}
	*ret = rules;
	return OK;
}
