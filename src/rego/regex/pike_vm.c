/* The Pike VM: simulates the NFA in one pass over the text, keeping all live
 * threads in priority order and tracking their capture groups. It never
 * backtracks, so matching takes linear time (no ReDoS). */
#include <assert.h>

#include "rego/regex/internal.h"

enum { STACK_ENTRY = 3, STACK_RESTORE = UINT32_MAX };

struct search {
	struct regex *regex;
	struct str text;
	const struct regex_budget *budget;
	size_t at; /* offset of the current rune */
	uint32_t before; /* the previous rune, or RUNE_NONE */
	uint32_t rune; /* the current rune, or RUNE_NONE at the end */
	unsigned holds; /* bits of the assertions that hold at `at` */
	uint32_t *captures; /* captures of the best match; borrowed */
	size_t n_captures;
	bool found;
	bool failed; /* the budget is exhausted */
};

enum { RUNE_NONE = UINT32_MAX };

/* -- VM memory -- */

static bool
has_room(const struct search *s, size_t bytes)
{
	return s->budget->room(s->budget->owner, arena_bytes(s->regex->arena) + bytes);
}

static void
queue_init(struct queue *q, struct arena *arena, size_t n)
{
	q->dense = arena_array(arena, n, sizeof(*q->dense));
	q->sparse = arena_zalloc(arena, n * sizeof(*q->sparse));
	q->n = 0;
}

static bool
vm_prepare(struct search *s)
{
	struct regex *re = s->regex;
	size_t n = re->n_insts, stack = (2 * n + 2) * STACK_ENTRY * 4;

	if (re->stack == NULL) {
		if (!has_room(s, stack + 2 * n * (sizeof(struct thread) + sizeof(uint32_t))))
			return false;
		queue_init(&re->now, re->arena, n);
		queue_init(&re->next, re->arena, n);
		re->stack = arena_alloc(re->arena, stack);
	}
	/* Discard spare capture arrays that are too small. */
	if (re->n_captures < s->n_captures) {
		re->spare.n = 0;
		re->n_captures = s->n_captures;
	}
	re->now.n = re->next.n = 0;
	return true;
}

static uint32_t *
captures_alloc(struct search *s)
{
	struct regex *re = s->regex;
	size_t size = re->n_captures * sizeof(uint32_t);

	if (re->spare.n > 0)
		return vec_pop(&re->spare);
	if (!has_room(s, size)) {
		s->failed = true;
		return NULL;
	}
	return arena_alloc(re->arena, size);
}

static void
captures_release(struct regex *re, uint32_t *captures)
{
	if (captures != NULL)
		avec_push(re->arena, &re->spare, captures);
}

static void
queue_clear(struct regex *re, struct queue *q)
{
	uint32_t i;

	for (i = 0; i < q->n; i++)
		captures_release(re, q->dense[i].captures);
	q->n = 0;
}

/* -- stepping -- */

static bool
is_word(uint32_t rune)
{
	return (rune >= '0' && rune <= '9') || (rune >= 'A' && rune <= 'Z') ||
	    (rune >= 'a' && rune <= 'z') || rune == '_';
}

static unsigned
assertions_between(uint32_t before, uint32_t after)
{
	unsigned holds = 0;

	if (before == RUNE_NONE)
		holds |= ASSERT_BEGIN_TEXT | ASSERT_BEGIN_LINE;
	if (before == '\n')
		holds |= ASSERT_BEGIN_LINE;
	if (after == RUNE_NONE)
		holds |= ASSERT_END_TEXT | ASSERT_END_LINE;
	if (after == '\n')
		holds |= ASSERT_END_LINE;
	return holds | (is_word(before) != is_word(after) ? ASSERT_WORD : ASSERT_NOT_WORD);
}

static bool
class_has(const struct program_class *class, uint32_t rune)
{
	uint32_t lo = 0, hi = class->n, mid;

	if (rune < 128)
		return (class->ascii[rune / 64] >> rune % 64 & 1) != 0;
	while (lo < hi) {
		mid = lo + (hi - lo) / 2;
		if (rune > class->ranges[mid].hi)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo < class->n && rune >= class->ranges[lo].lo;
}

static bool
accepts(const struct regex *re, const struct inst *inst, uint32_t rune)
{
	switch (inst->op) {
	case INST_RUNE:
		return rune == inst->arg;
	case INST_ANY:
		return rune != RUNE_NONE;
	case INST_ANY_NOT_NL:
		return rune != RUNE_NONE && rune != '\n';
	case INST_CLASS:
		return rune != RUNE_NONE && class_has(&re->classes[inst->arg], rune);
	default:
		return false;
	}
}

static bool
queue_has(const struct queue *q, uint32_t pc)
{
	uint32_t i = q->sparse[pc];

	return i < q->n && q->dense[i].pc == pc;
}

static bool
is_thread_state(enum inst_op op)
{
	return op <= INST_CLASS && op != INST_FAIL;
}

/* Adds a thread at `pc` and its epsilon closure. `captures` is modified
 * temporarily and restored before returning. */
static void
add_thread(struct search *s, struct queue *q, uint32_t pc, uint32_t *captures)
{
	struct regex *re = s->regex;
	uint32_t *stack = re->stack, n = 0;
	const struct inst *inst;

#define PUSH(a, b, c) (stack[n] = (a), stack[n + 1] = (b), stack[n + 2] = (c), n += STACK_ENTRY)
	PUSH(pc, 0, 0);
	while (n > 0 && !s->failed) {
		n -= STACK_ENTRY;
		pc = stack[n];
		if (pc == STACK_RESTORE) {
			captures[stack[n + 1]] = stack[n + 2];
			continue;
		}
		if (queue_has(q, pc))
			continue;
		q->sparse[pc] = q->n;
		q->dense[q->n++] = (struct thread){ .pc = pc };
		inst = &re->insts[pc];
		if (inst->op == INST_SPLIT) {
			PUSH(inst->arg, 0, 0);
			PUSH(inst->out, 0, 0);
		} else if (inst->op == INST_ASSERT) {
			if ((s->holds & inst->arg) != 0)
				PUSH(inst->out, 0, 0);
		} else if (inst->op == INST_CAPTURE) {
			if (inst->arg < s->n_captures) {
				PUSH(STACK_RESTORE, inst->arg, captures[inst->arg]);
				captures[inst->arg] = (uint32_t)s->at;
			}
			PUSH(inst->out, 0, 0);
		} else if (is_thread_state(inst->op) && s->n_captures > 0) {
			uint32_t *copy = captures_alloc(s);

			if (copy != NULL)
				memcpy(copy, captures, s->n_captures * sizeof(*copy));
			q->dense[q->n - 1].captures = copy;
		}
	}
#undef PUSH
}

/* Advances the threads of `now` over the current rune into `next`. A thread
 * that matches becomes the best match and cuts off all threads of lower
 * priority. */
static void
step(struct search *s, size_t width)
{
	struct regex *re = s->regex;
	struct queue *now = &re->now, *next = &re->next, done;
	uint32_t i, *scratch;
	const struct inst *inst;

	for (i = 0; i < now->n && !s->failed; i++) {
		inst = &re->insts[now->dense[i].pc];
		if (inst->op == INST_MATCH) {
			s->found = true;
			if (s->n_captures > 0) {
				memcpy(s->captures, now->dense[i].captures,
				    s->n_captures * sizeof(*s->captures));
				s->captures[1] = (uint32_t)s->at;
			}
			break;
		}
		if (!accepts(re, inst, s->rune))
			continue;
		scratch = now->dense[i].captures;
		s->at += width;
		add_thread(s, next, inst->out, scratch);
		s->at -= width;
	}
	queue_clear(re, now);
	done = *now;
	*now = *next;
	*next = done;
}

/* -- search -- */

static size_t
rune_at(const struct search *s, size_t at, uint32_t *ret)
{
	unsigned char c;

	if (at >= s->text.len) {
		*ret = RUNE_NONE;
		return 0;
	}
	c = (unsigned char)s->text.p[at];
	if (c < 0x80) {
		*ret = c;
		return 1;
	}
	return utf8_decode(s->text.p + at, s->text.len - at, ret);
}

static uint32_t
rune_before(struct str text, size_t at)
{
	uint32_t rune;
	size_t from = at;

	if (at == 0)
		return RUNE_NONE;
	do
		from--;
	while (from > 0 && ((unsigned char)text.p[from] & 0xc0) == 0x80);
	IGNORE_RESULT(utf8_decode(text.p + from, at - from, &rune));
	return rune;
}

/* With no live thread, skips to the next possible start of a match, using the
 * literal prefix. Returns false if there is none. */
static bool
skip_to_candidate(struct search *s)
{
	struct regex *re = s->regex;
	const char *found;
	size_t from = s->at;

	if (s->found || (re->anchored && s->at > 0))
		return false;
	if (re->prefix.len == 0)
		return true;
	found = from > s->text.len ?
	    NULL :
	    memmem(s->text.p + from, s->text.len - from, re->prefix.p, re->prefix.len);
	if (found == NULL)
		return false;
	s->at = (size_t)(found - s->text.p);
	if (s->at != from)
		s->before = rune_before(s->text, s->at);
	if (!s->budget->spend(s->budget->owner, (s->at - from) / 16 + 1))
		s->failed = true;
	return !s->failed;
}

static void
run(struct search *s)
{
	struct regex *re = s->regex;
	uint32_t after, *initial = NULL;
	uint64_t work = 0;
	size_t width;

	s->failed = !vm_prepare(s);
	if (s->failed || (s->n_captures > 0 && (initial = captures_alloc(s)) == NULL))
		return;
	if (initial != NULL)
		memset(initial, 0xff, re->n_captures * sizeof(*initial));
	while (!s->failed) {
		if (re->now.n == 0 && !skip_to_candidate(s))
			break;
		width = rune_at(s, s->at, &s->rune);
		if (re->asserts)
			s->holds = assertions_between(s->before, s->rune);
		if (!s->found && !(re->anchored && s->at > 0)) {
			if (initial != NULL)
				initial[0] = (uint32_t)s->at;
			add_thread(s, &re->now, re->start, initial);
		}
		work += re->now.n + 1;
		if (work >= BUDGET_STRIDE) {
			if (!s->budget->spend(s->budget->owner, 8 * work))
				s->failed = true;
			work = 0;
		}
		if (re->asserts) {
			IGNORE_RESULT(rune_at(s, s->at + width, &after));
			s->holds = assertions_between(s->rune, after);
		}
		step(s, width);
		if (width == 0 || (s->found && s->n_captures == 0))
			break;
		s->before = s->rune;
		s->at += width;
	}
	captures_release(re, initial);
	queue_clear(re, &re->now);
	queue_clear(re, &re->next);
}

enum err
regex_search(struct regex *regex, struct str text, size_t from, const struct regex_budget *budget,
    uint32_t *captures, size_t n, bool *ret_found)
{
	struct search s = {
		.regex = regex,
		.text = text,
		.budget = budget,
		.at = from,
		.captures = captures,
		.n_captures = n,
	};

	assert(from <= text.len);
	assert(text.len < REGEX_NONE);
	s.before = rune_before(text, from);
	/* Most searches are decided here, without the VM. */
	if (skip_to_candidate(&s)) {
		s.found = regex->literal && n == 0;
		if (!s.found)
			run(&s);
	}
	if (s.failed)
		return ERR_LIMIT;
	*ret_found = s.found;
	return OK;
}

enum err
regex_next(struct regex_iterator *walk, uint32_t *captures, size_t n, bool *ret_found)
{
	struct search s = { .text = walk->text };
	size_t end_before, width;
	uint32_t rune;
	bool found;
	enum err e;

	assert(n >= 2);
	while (walk->at <= walk->text.len) {
		e = regex_search(walk->regex, walk->text, walk->at, walk->budget, captures, n,
		    &found);
		if (e != OK)
			return e;
		if (!found)
			break;
		end_before = walk->end_before;
		walk->end_before = (size_t)captures[1] + 1;
		if (captures[1] > walk->at) {
			walk->at = captures[1];
		} else { /* an empty match at this position */
			width = rune_at(&s, walk->at, &rune);
			walk->at += MAX(width, (size_t)1);
			if ((size_t)captures[0] + 1 == end_before)
				continue;
		}
		*ret_found = true;
		return OK;
	}
	walk->at = walk->text.len + 1;
	*ret_found = false;
	return OK;
}
