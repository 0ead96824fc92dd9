/* Compiles and runs regular expressions with RE2, within a budget.
 *
 * RE2 cannot be interrupted, and does not say how much work it did. Each call of RE2 is therefore
 * charged beforehand for its worst case, which is the pattern's size times the bytes of text.
 * In that case the DFA outgrows its cache, and RE2 simulates the NFA, a hundred times slower.
 *
 * That would be far too much for a search that ends early in a long text. Splitting 1 MB at
 * 100,000 spaces would be charged for 50 GB. Charging only up to the end of each match would be
 * too little, because `a*b|a` does read all of "aaaa..." to find each "a".
 *
 * A search therefore starts with a short window of the text, and enlarges it until the result is
 * certain. The partial pattern (translate.h) tells when that is. It also matches wherever more
 * text could complete a match, and such a match ends at the end of the window. Any other result
 * is the same as that of the real pattern in the whole text. */
#include "rego/regex/regex.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdckdint.h>

#include "rego/regex/re2_adapter.h"
#include "rego/regex/translate.h"

enum {
	FIRST_WINDOW_BYTES = 16,
	/* The windows that were too short then add a third to the cost of the last one. */
	WINDOW_GROWTH = 4,
};

/* RE2 uses its memory for the program, and the rest as a cache of DFA states. It falls back to a
 * slower search if the cache is too small. */
enum {
	BASE_BYTES = 48 << 10, /* about a hundred states of a small pattern */
	/* An instruction has 8 bytes, and the forward program may use two thirds of the memory. */
	INSTRUCTION_BYTES = 16,
	ATOM_BYTES = 64, /* The partial pattern adds up to four instructions to each atom. */
	/* A DFA's states grow with the program. Only a program with a few Unicode classes gets room
	 * for them, because \pL{255} would need 100 MB. */
	DFA_INSTRUCTION_BYTES = 256,
	DFA_INSTRUCTIONS_MAX = 4000,
};

enum {
	/* RE2 gives up on a syntax tree of a million nodes, and an atom becomes up to five. */
	ATOMS_MAX = 150000,
	COMPILE_STEPS_MAX = 400 * 1000 * 1000, /* One call of RE2 then takes up to two seconds. */
};

/* Costs in steps of about 3 ns. They were measured with ordinary and hostile patterns. */
enum {
	COMPILE_STEPS = 8000,
	PATTERN_BYTE_STEPS = 16,
	INSTRUCTION_STEPS = 100,
	RANGE_STEPS = 100,
	NESTED_ATOM_STEPS = 4, /* The parser copies the atoms of a group into the enclosing one. */
	SEARCH_STEPS = 32,
	INSTRUCTIONS_PER_SEARCH_STEP = 32, /* A search without a DFA allocates for each of them. */
	OFFSETS_PER_ATOM_STEP = 16, /* Each thread of a search copies the captured offsets. */
	OPTIONAL_COPY_STEPS = 2, /* per byte; each branches to the rest of the pattern */
	/* The DFA of a longer pattern may outgrow its cache even if all atoms are literals. */
	SHORT_PATTERN_ATOMS = 64,
	LONG_PATTERN_ATOM_STEPS = 2, /* per byte, for each further atom */
};

/* Programs that are compiled when a search first needs them. Each takes about as long as the
 * pattern's own. */
enum lazy_program {
	LAZY_REVERSE, /* RE2 runs it to find the start of a match. */
	LAZY_PARTIAL,
	LAZY_PARTIAL_REVERSE,
	LAZY_PROGRAMS,
};

struct regex {
	struct re2_program *program;
	/* The first search of a long text compiles this, because most patterns never need it. */
	struct re2_program *_Atomic partial_program;
	struct str partial_pattern;
	struct pattern_size size;
	uint64_t compile_steps;
	bool is_paid[LAZY_PROGRAMS];
	bool has_non_boundary, has_empty_loop;
	struct str *group_names;
	size_t n_groups;
	struct arena *arena; /* holds this struct and its strings */
};

_Static_assert(REGEX_NONE == UINT32_MAX, "re2_search() uses this value");

/* -- Compilation -- */

static size_t
program_bytes(struct pattern_size size)
{
	return BASE_BYTES + INSTRUCTION_BYTES * size.instructions + ATOM_BYTES * size.atoms +
	    DFA_INSTRUCTION_BYTES * MIN(size.instructions, (uint64_t)DFA_INSTRUCTIONS_MAX);
}

static uint64_t
compile_steps(const struct translation *t)
{
	const struct pattern_size *size = &t->size;

	/* RE2 joins a?a?a? into a{0,3}, and takes quadratic time to compile that. */
	return COMPILE_STEPS + INSTRUCTION_STEPS * size->instructions +
	    RANGE_STEPS * t->written_ranges + NESTED_ATOM_STEPS * size->atoms * t->depth +
	    size->optional_copies * size->optional_copies;
}

static enum err
budget_exceeded(struct diag *diag)
{
	return err_set(diag, ERR_LIMIT, "the pattern exceeds the limits of the evaluation");
}

static enum err
too_large(struct diag *diag, struct str pattern)
{
	return pattern_refuse(diag, "the expression is too large; use + or * for a long repetition",
	    pattern);
}

static struct regex *
regex_new(const struct translation *t, struct re2_program *program)
{
	struct arena *arena = arena_new();
	struct regex *regex = arena_alloc(arena, sizeof(*regex));

	*regex = (struct regex){
		.program = program,
		.partial_pattern = str_copy(arena, buf_str(&t->partial_pattern)),
		.size = t->size,
		.compile_steps = compile_steps(t),
		.has_non_boundary = t->has_non_boundary,
		.has_empty_loop = t->has_empty_loop,
		.group_names = arena_array(arena, t->group_names.n, sizeof(struct str)),
		.n_groups = t->group_names.n,
		.arena = arena,
	};
	for (size_t i = 0; i < regex->n_groups; i++)
		regex->group_names[i] = str_copy(arena, t->group_names.items[i]);
	return regex;
}

static enum err
compile(struct str original, const struct translation *t, const struct regex_budget *budget,
    struct regex **ret, struct diag *diag)
{
	struct re2_program *program;
	struct re2_error error;
	enum err e;

	if (t->size.atoms > ATOMS_MAX || compile_steps(t) > COMPILE_STEPS_MAX)
		return too_large(diag, original);
	if (!budget->room(budget->owner, 2 * program_bytes(t->size)) ||
	    !budget->spend(budget->owner, compile_steps(t)))
		return budget_exceeded(diag);
	program = re2_compile(t->pattern.data, t->pattern.len, program_bytes(t->size));
	if (re2_is_valid(program, &error)) {
		*ret = regex_new(t, program);
		return OK;
	}
	if (error.is_too_large)
		e = too_large(diag, original);
	else
		e = pattern_error(diag, error.message, str_from(error.part, error.part_len));
	re2_free(program);
	return e;
}

enum err
regex_compile(struct str pattern, const struct regex_budget *budget, struct regex **ret,
    struct diag *diag)
{
	struct translation t = { 0 };
	enum err e;

	if (pattern.len > REGEX_PATTERN_BYTES_MAX)
		return too_large(diag, pattern);
	if (!budget->spend(budget->owner, PATTERN_BYTE_STEPS * pattern.len))
		return budget_exceeded(diag);
	e = translate_pattern(pattern, &t, diag);
	if (e == OK)
		e = compile(pattern, &t, budget, ret, diag);
	translation_fini(&t);
	return e;
}

void
regex_free(struct regex *regex)
{
	if (regex == NULL)
		return;
	re2_free(regex->program);
	re2_free(regex->partial_program);
	arena_free(regex->arena);
}

size_t
regex_bytes(const struct regex *regex)
{
	return 2 * program_bytes(regex->size);
}

size_t
regex_n_groups(const struct regex *regex)
{
	return regex->n_groups;
}

struct str
regex_group_name(const struct regex *regex, size_t i)
{
	return regex->group_names[i];
}

/* Charges for a lazy program, unless an earlier search or regex_share() has done so. */
static bool
pay_for_program(struct regex *regex, enum lazy_program program, const struct regex_budget *budget)
{
	if (regex->is_paid[program])
		return true;
	regex->is_paid[program] = budget->spend(budget->owner, regex->compile_steps);
	return regex->is_paid[program];
}

enum err
regex_share(struct regex *regex, const struct regex_budget *budget)
{
	for (enum lazy_program program = 0; program < LAZY_PROGRAMS; program++)
		if (!pay_for_program(regex, program, budget))
			return ERR_LIMIT;
	return OK;
}

/* Returns the program of the partial pattern, or NULL if it cannot be used. */
static const struct re2_program *
get_partial_program(struct regex *regex)
{
	struct re2_program *program = atomic_load(&regex->partial_program), *existing = NULL;
	struct re2_error error;

	if (regex->has_empty_loop)
		return NULL;
	if (program == NULL) {
		program = re2_compile(regex->partial_pattern.p, regex->partial_pattern.len,
		    program_bytes(regex->size));
		if (!atomic_compare_exchange_strong(&regex->partial_program, &existing, program)) {
			re2_free(program); /* Another thread was faster. */
			program = existing;
		}
	}
	return re2_is_valid(program, &error) ? program : NULL;
}

/* -- Searches -- */

struct search {
	struct regex *regex;
	struct str text;
	size_t from;
	const struct regex_budget *budget;
	uint32_t *captures; /* room for at least the whole match */
	size_t n; /* the offsets that the caller needs */
	bool found;
};

/* Returns the first offset from `at` that starts a character or ends the text. */
static size_t
next_boundary(struct str text, size_t at)
{
	while (at < text.len && ((unsigned char)text.p[at] & 0xc0) == 0x80)
		at++;
	return at;
}

/* Returns the most steps for one byte of text, in a search that reports `n` offsets. */
static uint64_t
byte_steps(struct pattern_size size, size_t n)
{
	uint64_t further_atoms = size.atoms - MIN(size.atoms, (uint64_t)SHORT_PATTERN_ATOMS);

	return 1 + size.atoms + size.class_steps + OPTIONAL_COPY_STEPS * size.optional_copies +
	    LONG_PATTERN_ATOM_STEPS * further_atoms + size.atoms * n / OFFSETS_PER_ATOM_STEP;
}

/* Charges for a search of the text up to `end` that reports `n` offsets, and runs it. */
static enum err
run_program(struct search *s, const struct re2_program *program, size_t end, size_t n)
{
	const struct regex_budget *budget = s->budget;
	uint64_t atoms = s->regex->size.atoms;
	uint64_t start_steps = SEARCH_STEPS +
	    s->regex->size.instructions / INSTRUCTIONS_PER_SEARCH_STEP;
	uint64_t steps;

	/* Two lists have up to one thread for each atom, with its own copy of the offsets. */
	if (!budget->room(budget->owner, 2 * atoms * n * sizeof(char *)) ||
	    ckd_mul(&steps, byte_steps(s->regex->size, n), end - s->from + 1) ||
	    !budget->spend(budget->owner, start_steps + steps))
		return ERR_LIMIT;
	s->found = re2_search(program, s->text.p, end, s->from, s->captures, n);
	return OK;
}

static enum err
search_in_windows(struct search *s)
{
	size_t remaining = s->text.len - s->from;

	for (size_t window = FIRST_WINDOW_BYTES; window * WINDOW_GROWTH < remaining;
	    window *= WINDOW_GROWTH) {
		size_t end = next_boundary(s->text, s->from + window);
		const struct re2_program *partial;
		enum err e;

		if (!pay_for_program(s->regex, LAZY_PARTIAL, s->budget) ||
		    !pay_for_program(s->regex, LAZY_PARTIAL_REVERSE, s->budget))
			return ERR_LIMIT;
		partial = get_partial_program(s->regex);
		if (partial == NULL)
			break;
		e = run_program(s, partial, end, MAX(s->n, (size_t)2));
		if (e != OK || !s->found || s->captures[1] < end)
			return e;
	}
	if (s->n != 0 && !pay_for_program(s->regex, LAZY_REVERSE, s->budget))
		return ERR_LIMIT;
	return run_program(s, s->regex->program, s->text.len, s->n);
}

enum err
regex_search(struct regex *regex, struct str text, size_t from, const struct regex_budget *budget,
    uint32_t *captures, size_t n, bool *ret_found)
{
	uint32_t whole_match[2];
	struct search s = {
		.regex = regex,
		.text = text,
		.from = from,
		.budget = budget,
		.captures = n == 0 ? whole_match : captures,
		.n = regex->has_non_boundary ? MAX(n, ARRAY_LEN(whole_match)) : n,
	};
	enum err e;

	assert(from <= text.len);
	assert(text.len < REGEX_NONE);
	/* RE2 also finds \B between the bytes of one character. Go does not. */
	while ((e = search_in_windows(&s)) == OK && s.found && regex->has_non_boundary) {
		s.from = next_boundary(text, s.captures[0]);
		if (s.from == s.captures[0])
			break;
	}
	if (e == OK)
		*ret_found = s.found;
	return e;
}

enum err
regex_next(struct regex_iterator *walk, uint32_t *captures, size_t n, bool *ret_found)
{
	size_t end_before;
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
			walk->at = next_boundary(walk->text, walk->at + 1);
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
