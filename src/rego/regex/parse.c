/* Parses RE2 syntax into a tree, like Go's regexp/syntax. It uses an explicit
 * operand stack with markers for groups and alternations, so that no pattern
 * causes recursion. */
#include <assert.h>

#include "rego/regex/internal.h"

enum { INT_READ_MAX = 100000000 };

bool
parser_fail(struct parser *p, const char *message, struct str part)
{
	p->failure = err_set(p->diag, ERR_SYNTAX, "error parsing regexp: %s: `" STR_FMT "`",
	    message, STR_ARG(part));
	return false;
}

bool
parser_budget_exceeded(struct parser *p)
{
	p->failure = err_set(p->diag, ERR_LIMIT,
	    "the pattern exceeds the limits of the evaluation");
	return false;
}

/* -- nodes and the stack --------------------------------------------------- */

static struct node *
node_new(struct parser *p, enum node_op op)
{
	struct node *node = arena_zalloc(p->arena, sizeof(*node));

	node->op = (uint8_t)op;
	node->height = node->copies = 1;
	node->size = 1;
	return node;
}

static bool
within_limits(struct parser *p, const struct node *node)
{
	if (node->size > REGEX_SIZE_MAX || p->n_runes > REGEX_RUNES_MAX)
		return parser_fail(p, "expression too large", p->pattern);
	if (node->height > REGEX_HEIGHT_MAX)
		return parser_fail(p, "expression nests too deeply", p->pattern);
	return true;
}

static bool
push(struct parser *p, struct node *node)
{
	p->n_runes += node->class.n * 2;
	avec_push(p->arena, &p->stack, node);
	return within_limits(p, node);
}

static bool
push_op(struct parser *p, enum node_op op, uint32_t arg)
{
	struct node *node = node_new(p, op);

	node->arg = arg;
	node->nullable = op == NODE_EMPTY || op == NODE_ASSERT;
	return push(p, node);
}

static bool
push_class(struct parser *p, struct class class, bool folded)
{
	struct node *node = node_new(p, NODE_CLASS);

	if (class.n == 1 && class.items[0].lo == class.items[0].hi) {
		node->op = NODE_RUNE;
		node->arg = class.items[0].lo;
	} else {
		node->class = class;
	}
	node->folded = folded;
	return push(p, node);
}

static bool
push_rune(struct parser *p, uint32_t rune)
{
	struct class class = { 0 };

	if ((p->flags & PARSE_FOLD) == 0)
		return push_op(p, NODE_RUNE, rune);
	if (!class_add_folded(p, &class, rune))
		return false;
	class_normalize(&class);
	return push_class(p, class, true);
}

static struct node *
top(const struct parser *p, size_t below)
{
	return below < p->stack.n ? p->stack.items[p->stack.n - 1 - below] : NULL;
}

static bool
is_mark(const struct node *node)
{
	return node == NULL || node->op >= NODE__PSEUDO;
}

/* Returns true if the nodes form one literal string, which Go counts as a
 * single node. */
static bool
is_literal_string(struct node *const *subs, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		if ((subs[i]->op != NODE_RUNE && !subs[i]->folded) ||
		    subs[i]->folded != subs[0]->folded)
			return false;
	return true;
}

/* Replaces the nodes above the topmost marker with one node. */
static bool
collapse(struct parser *p, enum node_op op)
{
	struct node *node, *const *subs;
	size_t from = p->stack.n, n, i;
	uint32_t height;

	while (from > 0 && !is_mark(p->stack.items[from - 1]))
		from--;
	n = p->stack.n - from;
	if (n == 0)
		return push_op(p, op == NODE_CONCAT ? NODE_EMPTY : NODE_FAIL, 0);
	if (n == 1)
		return true;
	node = node_new(p, op);
	node->n_subs = (uint32_t)n;
	node->subs = arena_memdup(p->arena, p->stack.items + from, n * sizeof(*node->subs));
	p->stack.n = from;
	subs = node->subs;
	node->size = op == NODE_CONCAT ? 0 : n - 1;
	node->nullable = op == NODE_CONCAT;
	for (i = 0; i < n; i++) {
		height = subs[i]->height + (subs[i]->op != op);
		node->height = MAX(node->height, height);
		node->copies = MAX(node->copies, subs[i]->copies);
		node->size += subs[i]->size;
		node->nullable = op == NODE_CONCAT ? node->nullable && subs[i]->nullable :
						     node->nullable || subs[i]->nullable;
	}
	if (op == NODE_CONCAT && is_literal_string(subs, n))
		node->height = 1;
	return push(p, node);
}

/* Moves a finished branch below its alternation's marker. */
static bool
swap_bar(struct parser *p)
{
	struct node **items = p->stack.items;
	size_t n = p->stack.n;
	struct node *branch;

	if (n < 2 || items[n - 2]->op != NODE_BAR)
		return false;
	branch = items[n - 1];
	items[n - 1] = items[n - 2];
	items[n - 2] = branch;
	return true;
}

static bool
end_alternation(struct parser *p)
{
	if (!collapse(p, NODE_CONCAT))
		return false;
	if (swap_bar(p))
		p->stack.n--;
	return collapse(p, NODE_ALTERNATE);
}

/* -- groups ---------------------------------------------------------------- */

static bool
open_group(struct parser *p, bool captures, struct str name)
{
	struct node *node = node_new(p, NODE_PAREN);

	node->arg = p->flags;
	if (captures) {
		node->n_subs = (uint32_t)p->names.n;
		avec_push(p->arena, &p->names, name);
	}
	return push(p, node);
}

static bool
close_group(struct parser *p)
{
	struct node *inside, *paren, *node;

	if (!end_alternation(p))
		return false;
	inside = top(p, 0);
	paren = top(p, 1);
	if (paren == NULL || paren->op != NODE_PAREN)
		return parser_fail(p, "unexpected )", p->pattern);
	p->stack.n -= 2;
	p->flags = paren->arg;
	p->at++;
	if (paren->n_subs == 0)
		return push(p, inside);
	node = node_new(p, NODE_CAPTURE);
	node->arg = paren->n_subs;
	node->subs = arena_memdup(p->arena, &inside, sizeof(inside));
	node->n_subs = 1;
	node->height = inside->height + 1;
	node->copies = inside->copies;
	node->size = inside->size + 2;
	node->nullable = inside->nullable;
	return push(p, node);
}

static bool
is_name(struct str name)
{
	size_t i;

	for (i = 0; i < name.len; i++) {
		char c = name.p[i];

		if (c != '_' && !(c >= '0' && c <= '9') && !(c >= 'A' && c <= 'Z') &&
		    !(c >= 'a' && c <= 'z'))
			return false;
	}
	return name.len > 0;
}

/* Parses a named group whose prefix, "(?P<" or "(?<", is `head` bytes long. */
static bool
named_group(struct parser *p, size_t head)
{
	struct str rest = str_from(p->pattern.p + p->at, p->pattern.len - p->at);
	ptrdiff_t end = str_find(rest, STR(">"), 0);
	struct str name;

	if (end < 0)
		return parser_fail(p, "invalid named capture", rest);
	name = str_from(rest.p + head, (size_t)end - head);
	if (!is_name(name))
		return parser_fail(p, "invalid named capture", str_from(rest.p, (size_t)end + 1));
	p->at += (size_t)end + 1;
	return open_group(p, true, name);
}

/* Returns the flag for a letter, or 0. */
static unsigned
flag_from_letter(char c)
{
	switch (c) {
	case 'i':
		return PARSE_FOLD;
	case 'm':
		return PARSE_LINES;
	case 's':
		return PARSE_DOT_NL;
	case 'U':
		return PARSE_LAZY;
	default:
		return 0;
	}
}

/* Parses "(?flags)" or the start of a non-capturing group "(?flags:". */
static bool
flag_group(struct parser *p)
{
	size_t from = p->at;
	unsigned set = 0, clear = 0, flag;
	bool negative = false, seen = false;
	uint32_t c = 0;

	for (p->at += 2; p->at < p->pattern.len;) {
		p->at += utf8_decode(p->pattern.p + p->at, p->pattern.len - p->at, &c);
		flag = c < 0x80 ? flag_from_letter((char)c) : 0;
		if (flag != 0) {
			*(negative ? &clear : &set) |= flag;
			seen = true;
		} else if (c == '-' && !negative) {
			negative = true;
			seen = false;
		} else if ((c == ':' || c == ')') && (!negative || seen)) {
			flag = (p->flags | set) & ~clear;
			if (c == ':' && !open_group(p, false, STR("")))
				return false;
			p->flags = flag;
			return true;
		} else {
			break;
		}
	}
	return parser_fail(p, "invalid or unsupported Perl syntax",
	    str_from(p->pattern.p + from, p->at - from));
}

static bool
begin_group(struct parser *p)
{
	struct str rest = str_from(p->pattern.p + p->at, p->pattern.len - p->at);

	if (rest.len > 4 && str_starts_with(rest, STR("(?P<")))
		return named_group(p, 4);
	if (rest.len > 3 && str_starts_with(rest, STR("(?<")))
		return named_group(p, 3);
	if (str_starts_with(rest, STR("(?")))
		return flag_group(p);
	p->at++;
	return open_group(p, true, STR(""));
}

/* -- repetition ------------------------------------------------------------ */

/* Returns an upper bound on the instructions of a repetition. */
static uint64_t
repeat_size(const struct node *node, uint64_t sub)
{
	if (node->max == REPEAT_UNBOUNDED)
		return node->min == 0 ? sub + 2 : (uint64_t)node->min * sub + 1;
	return MAX(1, (uint64_t)node->max * sub + (uint64_t)(node->max - node->min));
}

static uint32_t
repeat_copies(const struct node *node, uint32_t sub)
{
	int times = node->max == REPEAT_UNBOUNDED ? node->min : node->max;

	if (node->max == 0)
		return 1;
	return (uint32_t)MIN((uint64_t)sub * (uint64_t)MAX(times, 1),
	    (uint64_t)REGEX_COPIES_MAX + 1);
}

/* Applies a repetition operator that starts at `from`. `last` is the offset of
 * a directly preceding repetition operator, or SIZE_MAX. */
static bool
repeat(struct parser *p, int min, int max, size_t from, size_t last)
{
	bool lazy = (p->flags & PARSE_LAZY) != 0;
	struct node *sub = top(p, 0), *node;

	if (p->at < p->pattern.len && p->pattern.p[p->at] == '?') {
		p->at++;
		lazy = !lazy;
	}
	if (last != SIZE_MAX)
		return parser_fail(p, "invalid nested repetition operator",
		    str_from(p->pattern.p + last, p->at - last));
	if (is_mark(sub))
		return parser_fail(p, "missing argument to repetition operator",
		    str_from(p->pattern.p + from, p->at - from));
	node = node_new(p, NODE_REPEAT);
	node->min = min;
	node->max = max;
	node->greedy = !lazy;
	node->subs = arena_memdup(p->arena, &sub, sizeof(sub));
	node->n_subs = 1;
	node->height = sub->height + 1;
	node->size = repeat_size(node, sub->size);
	node->copies = repeat_copies(node, sub->copies);
	node->nullable = min == 0 || sub->nullable;
	p->stack.items[p->stack.n - 1] = node;
	if (!within_limits(p, node))
		return false;
	if (node->copies > REGEX_COPIES_MAX && (min >= 2 || max >= 2))
		return parser_fail(p, "invalid repeat count",
		    str_from(p->pattern.p + from, p->at - from));
	return true;
}

/* Parses a number without leading zeros. Yields -1 if it is too large. */
static bool
read_int(const struct parser *p, size_t *at, int *ret)
{
	const char *s = p->pattern.p;
	size_t i = *at, end = p->pattern.len;
	int n = 0;

	if (i >= end || s[i] < '0' || s[i] > '9')
		return false;
	if (i + 1 < end && s[i] == '0' && s[i + 1] >= '0' && s[i + 1] <= '9')
		return false;
	for (; i < end && s[i] >= '0' && s[i] <= '9'; i++)
		n = n < 0 || n >= INT_READ_MAX ? -1 : n * 10 + (s[i] - '0');
	*at = i;
	*ret = n;
	return true;
}

/* Parses {n}, {n,} or {n,m}. Returns false for anything else. */
static bool
read_counts(const struct parser *p, int *min, int *max, size_t *ret_end)
{
	size_t at = p->at + 1;

	if (!read_int(p, &at, min))
		return false;
	*max = *min;
	if (at < p->pattern.len && p->pattern.p[at] == ',') {
		at++;
		if (at < p->pattern.len && p->pattern.p[at] == '}')
			*max = REPEAT_UNBOUNDED;
		else if (!read_int(p, &at, max))
			return false;
		else if (*max < 0)
			*min = -1;
	}
	*ret_end = at + 1;
	return at < p->pattern.len && p->pattern.p[at] == '}';
}

/* Parses '*', '+', '?' or '{'. Clears `*ret_matched` if the brace is a literal. */
static bool
parse_repetition(struct parser *p, size_t last, bool *ret_matched)
{
	size_t from = p->at, end;
	int min, max;

	*ret_matched = true;
	switch (p->pattern.p[from]) {
	case '*':
		p->at++;
		return repeat(p, 0, REPEAT_UNBOUNDED, from, last);
	case '+':
		p->at++;
		return repeat(p, 1, REPEAT_UNBOUNDED, from, last);
	case '?':
		p->at++;
		return repeat(p, 0, 1, from, last);
	default:
		break;
	}
	*ret_matched = read_counts(p, &min, &max, &end);
	if (!*ret_matched) {
		p->at++;
		return push_rune(p, '{');
	}
	p->at = end;
	if (min < 0 || min > REGEX_COPIES_MAX || max > REGEX_COPIES_MAX || (max >= 0 && min > max))
		return parser_fail(p, "invalid repeat count",
		    str_from(p->pattern.p + from, end - from));
	return repeat(p, min, max, from, last);
}

/* -- escapes and dispatch -- */

/* Parses \Q: literal text up to \E or the end. */
static bool
parse_quoted(struct parser *p)
{
	ptrdiff_t found = str_find(p->pattern, STR("\\E"), p->at + 2);
	size_t end = found < 0 ? p->pattern.len : (size_t)found;
	uint32_t rune;

	for (p->at += 2; p->at < end;) {
		p->at += utf8_decode(p->pattern.p + p->at, end - p->at, &rune);
		if (!push_rune(p, rune))
			return false;
	}
	p->at = found < 0 ? end : end + 2;
	return true;
}

static bool
parse_backslash(struct parser *p)
{
	char c = p->at + 1 < p->pattern.len ? p->pattern.p[p->at + 1] : '\0';
	struct class class = { 0 };
	uint32_t assertion = 0, rune;
	bool matched;

	switch (c) {
	case 'A':
		assertion = ASSERT_BEGIN_TEXT;
		break;
	case 'b':
		assertion = ASSERT_WORD;
		break;
	case 'B':
		assertion = ASSERT_NOT_WORD;
		break;
	case 'z':
		assertion = ASSERT_END_TEXT;
		break;
	case 'C':
		return parser_fail(p, "invalid escape sequence", str_from(p->pattern.p + p->at, 2));
	case 'Q':
		return parse_quoted(p);
	default:
		break;
	}
	if (assertion != 0) {
		p->at += 2;
		return push_op(p, NODE_ASSERT, assertion);
	}
	if (!parser_class_escape(p, &class, &matched))
		return false;
	if (matched) {
		class_normalize(&class);
		return push_class(p, class, false);
	}
	return parser_escape(p, &rune) && push_rune(p, rune);
}

static bool
vertical_bar(struct parser *p)
{
	p->at++;
	if (!collapse(p, NODE_CONCAT))
		return false;
	return swap_bar(p) || push_op(p, NODE_BAR, 0);
}

static bool
assertion(struct parser *p, uint32_t text_assertion, uint32_t line_assertion)
{
	p->at++;
	return push_op(p, NODE_ASSERT,
	    (p->flags & PARSE_LINES) != 0 ? line_assertion : text_assertion);
}

static bool
parse_brackets(struct parser *p)
{
	struct class class;

	return parser_class(p, &class) && push_class(p, class, false);
}

/* Parses one element. `*last` is the offset of the previous element if that was
 * a repetition operator, and is updated for the next call. */
static bool
parse_element(struct parser *p, size_t *last)
{
	size_t from = p->at, before = *last;
	uint32_t rune;
	bool matched = false, ok;

	*last = SIZE_MAX;
	switch (p->pattern.p[from]) {
	case '(':
		return begin_group(p);
	case '|':
		return vertical_bar(p);
	case ')':
		return close_group(p);
	case '^':
		return assertion(p, ASSERT_BEGIN_TEXT, ASSERT_BEGIN_LINE);
	case '$':
		return assertion(p, ASSERT_END_TEXT, ASSERT_END_LINE);
	case '.':
		p->at++;
		return push_op(p, (p->flags & PARSE_DOT_NL) != 0 ? NODE_ANY : NODE_ANY_NOT_NL, 0);
	case '[':
		return parse_brackets(p);
	case '\\':
		return parse_backslash(p);
	case '*':
	case '+':
	case '?':
	case '{':
		ok = parse_repetition(p, before, &matched);
		if (matched)
			*last = from;
		return ok;
	default:
		p->at += utf8_decode(p->pattern.p + from, p->pattern.len - from, &rune);
		return push_rune(p, rune);
	}
}

bool
parser_run(struct parser *p, struct node **ret)
{
	size_t last = SIZE_MAX, n = 0;

	avec_push(p->arena, &p->names, STR(""));
	while (p->at < p->pattern.len) {
		if (++n % BUDGET_STRIDE == 0 &&
		    (!p->budget->spend(p->budget->owner, BUDGET_STRIDE * 8) ||
			!p->budget->room(p->budget->owner, arena_bytes(p->arena))))
			return parser_budget_exceeded(p);
		if (!parse_element(p, &last))
			return false;
	}
	if (!end_alternation(p))
		return false;
	if (p->stack.n != 1)
		return parser_fail(p, "missing closing )", p->pattern);
	*ret = p->stack.items[0];
	return true;
}
