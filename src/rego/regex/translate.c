/* A single-pass scanner that translates a pattern for RE2 and estimates its size.
 *
 * The members of a cluster may have different releases of RE2, and must still accept the same
 * patterns and charge the same fuel. The scanner therefore handles the syntax in which releases
 * differ from each other or from Go, and it measures the pattern before RE2 sees it:
 *
 *   (?<year>\d+)          becomes (\d+), and the name is kept here
 *   \p{Uppercase_Letter}  becomes \p{Lu}
 *   a|[Aa]                gets a third alternative that never matches (end_alternative())
 *   \C                    is rejected, because it would match a part of a character
 *
 * It builds no tree. It only finds where each atom ends, in the same way as RE2's parser. */
#include "rego/regex/translate.h"

#include <unictype.h>

enum {
	NESTING_MAX = 1000, /* as in Go */
	COPIES_MAX = 1000, /* of an atom, by nested repetitions; as in Go */
	COUNT_DIGITS_MAX = 8, /* RE2 reads a longer count as literal text. */
	CLASS_NAME_MAX = 32, /* The longest, "Connector_Punctuation", has 21 bytes. */
};

/* RE2 compiles an atom to an automaton over the bytes of UTF-8. These are its usual sizes. */
enum {
	ASCII_INSTRUCTIONS = 1,
	WIDE_INSTRUCTIONS = 16, /* a character beyond ASCII, or any character */
	SCRIPT_INSTRUCTIONS = 450, /* \p{Common}, which is the largest */
	CATEGORY_INSTRUCTIONS = 1500, /* \pL, which is the largest */
	/* The ranges of several such classes in one bracket, as in [\pL\pN\pZ], mostly adjoin. */
	UNICODE_UNION_INSTRUCTIONS = 1800,
};

/* A search tests several ranges of bytes for a class, and takes about this many times as long. */
enum { CLASS_ATOMS = 3 };

/* A bracket with many items takes one more atom for every few of them. One byte has at most 64
 * separate ranges to choose from. */
enum { ITEMS_PER_ATOM = 4, ITEMS_COUNTED_MAX = 64 };

/* A search without a DFA tries the ranges of a class one after the other, and the first bytes of a
 * Unicode class have dozens. Only classes can make a short pattern outgrow its DFA. */
enum { CLASS_ATOM_STEPS = 2, UNICODE_CLASS_STEPS = 32 };

enum { UNICODE_CLASS_RANGES = 700 }; /* \pL has about 650. */

/* The size of one character or class. */
struct class_size {
	uint64_t instructions, unicode_instructions; /* without and for \p classes */
	uint64_t items;
};

/* A part of the pattern that a repetition can apply to. */
struct operand {
	struct pattern_size size;
	uint64_t copies; /* the most copies of any one of its atoms */
	bool reads_text; /* It cannot match the empty string. */
};

/* A group that is still open. */
struct group {
	struct operand sum; /* `reads_text` describes the current alternative. */
	bool has_empty_alternative; /* An earlier alternative can match the empty string. */
	size_t capturing_depth; /* of this group and those around it, the ones that capture */
};

/* A repetition operator. x* is x{0,}, x+ is x{1,}, and x? is x{0,1}. */
struct repetition {
	uint64_t min, max;
	bool is_unbounded; /* `max` equals `min`, and the last copy is a loop. */
};

struct scanner {
	struct str text;
	size_t at;
	size_t posix_end; /* No ":]" starts at or after this offset. */
	bool may_be_multiline; /* The flag m has appeared. */
	struct operand last; /* the latest atom or group, with its repetitions */
	struct group group; /* the innermost open group, without `last` */
	VEC(struct group) outer_groups;
	struct translation *out;
	struct diag *diag;
};

enum err
pattern_error(struct diag *diag, const char *message, struct str part)
{
	return err_set(diag, ERR_SYNTAX, "error parsing regexp: %s: `" STR_FMT "`", message,
	    STR_ARG(part));
}

enum err
pattern_refuse(struct diag *diag, const char *reason, struct str part)
{
	return err_set(diag, ERR_LIMIT, "cannot compile regexp: %s: `" STR_FMT "`", reason,
	    STR_ARG(part));
}

/* -- Input and output -- */

static struct str
remaining(const struct scanner *s)
{
	return str_from(s->text.p + s->at, s->text.len - s->at);
}

static struct str
text_since(const struct scanner *s, size_t from)
{
	return str_from(s->text.p + from, s->at - from);
}

static bool
skip_prefix(struct scanner *s, const char *prefix)
{
	if (!str_starts_with(remaining(s), str_from_c(prefix)))
		return false;
	s->at += strlen(prefix);
	return true;
}

/* Skips at most `max` bytes that are in `set`, and returns their number. */
static size_t
skip_any(struct scanner *s, const char *set, size_t max)
{
	size_t n = 0;

	while (n < max && s->at < s->text.len && memchr(set, s->text.p[s->at], strlen(set))) {
		s->at++;
		n++;
	}
	return n;
}

static void
skip_rune(struct scanner *s)
{
	uint32_t rune;

	if (s->at < s->text.len)
		s->at += utf8_decode(s->text.p + s->at, s->text.len - s->at, &rune);
}

static void
emit(struct scanner *s, struct str text)
{
	buf_add_str(&s->out->pattern, text);
	buf_add_str(&s->out->partial_pattern, text);
}

/* -- Sizes -- */

/* Adds the previous operand to its group, and makes `next` the one that a repetition applies to. */
static void
push_operand(struct scanner *s, struct operand next)
{
	struct operand *sum = &s->group.sum;

	sum->size.atoms += s->last.size.atoms;
	sum->size.instructions += s->last.size.instructions;
	sum->size.optional_copies += s->last.size.optional_copies;
	sum->size.class_steps += s->last.size.class_steps;
	sum->copies = MAX(sum->copies, s->last.copies);
	sum->reads_text |= s->last.reads_text;
	s->last = next;
}

static struct operand
atom(uint64_t instructions, bool reads_text)
{
	return (struct operand){
		.size = { .atoms = instructions >= WIDE_INSTRUCTIONS ? CLASS_ATOMS : 1,
		    .instructions = instructions },
		.copies = 1,
		.reads_text = reads_text,
	};
}

/* -- Atoms -- */

/* Returns true for a class that Go knows, and that some release of RE2 does not. */
static bool
is_unsupported_class(const char *name)
{
	/* Unicode 15 added Kawi, and the RE2 of Debian 12 has Unicode 14. */
	static const char *const names[] = { "Ascii", "Assigned", "Cn", "LC", "Kawi" };

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return false;
}

/* Returns the short name of a general category, such as Lu, or NULL if `name` is none. */
static const char *
find_category(const char *name)
{
	/* libunistring lacks these aliases. */
	static const char *const aliases[][2] = { { "Cntrl", "Cc" }, { "Combiningmark", "M" },
		{ "Digit", "Nd" }, { "Punct", "P" } };

	for (size_t i = 0; i < ARRAY_LEN(aliases); i++)
		if (strcmp(name, aliases[i][0]) == 0)
			return aliases[i][1];
	return uc_general_category_name(uc_general_category_byname(name));
}

/* Copies the name of a class as Go compares it: capitalized, and without separators. Returns false
 * if no class can have that name. */
static bool
normalize_class_name(struct str name, char ret[CLASS_NAME_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < name.len; i++) {
		char lower = name.p[i] | 0x20;

		if (memchr(" _-", name.p[i], 3) != NULL)
			continue;
		if (lower < 'a' || lower > 'z' || n + 1 == CLASS_NAME_MAX)
			return false;
		ret[n] = n == 0 ? (char)(lower - 'a' + 'A') : lower;
		n++;
	}
	ret[n] = '\0';
	return n > 0;
}

/* Reads the name in \pL or \p{Greek}, after any "^". Returns false if it is malformed. */
static bool
read_class_name(struct scanner *s, bool has_braces, char ret_name[CLASS_NAME_MAX])
{
	size_t from = s->at;
	ptrdiff_t end = has_braces ? str_find(s->text, STR("}"), from) : -1;
	struct str name;

	if (has_braces)
		s->at = end < 0 ? s->text.len : (size_t)end;
	else
		skip_rune(s);
	name = text_since(s, from);
	if (has_braces && !skip_prefix(s, "}"))
		return false;
	return normalize_class_name(name, ret_name);
}

/* Translates what follows the \p or \P at `from`. */
static enum err
scan_unicode_class(struct scanner *s, size_t from, struct class_size *size)
{
	bool has_braces = skip_prefix(s, "{");
	char name[CLASS_NAME_MAX];
	const char *category;
	struct str head;

	if (has_braces)
		(void)skip_prefix(s, "^");
	head = text_since(s, from);
	if (!read_class_name(s, has_braces, name))
		return pattern_error(s->diag, "invalid character class range", text_since(s, from));
	category = find_category(name);
	if (is_unsupported_class(category != NULL ? category : name))
		return pattern_refuse(s->diag, "the class is not supported", text_since(s, from));
	emit(s, head);
	emit(s, str_from_c(category != NULL ? category : name));
	emit(s, has_braces ? STR("}") : STR(""));
	size->unicode_instructions += category != NULL ? CATEGORY_INSTRUCTIONS :
							 SCRIPT_INSTRUCTIONS;
	s->out->written_ranges += UNICODE_CLASS_RANGES;
	return OK;
}

/* Returns true for an ASCII character, and for a short escape sequence such as \. or \d. */
static bool
is_ascii_only(struct str text)
{
	if (text.len == 2 && text.p[0] == '\\')
		return memchr("DSW", text.p[1], 3) == NULL;
	return text.len <= 1;
}

/* Translates a character, an escape sequence, or a class such as \d or \pL. */
static enum err
scan_character(struct scanner *s, struct class_size *size)
{
	static const char hex[] = "0123456789abcdefABCDEF";
	size_t from = s->at;

	if (skip_prefix(s, "\\C"))
		return pattern_error(s->diag, "invalid escape sequence", text_since(s, from));
	if (skip_prefix(s, "\\p") || skip_prefix(s, "\\P"))
		return scan_unicode_class(s, from, size);
	s->out->written_ranges++;
	if (skip_prefix(s, "\\x{")) {
		skip_any(s, hex, SIZE_MAX);
		skip_any(s, "}", 1);
	} else if (skip_prefix(s, "\\x")) {
		skip_any(s, hex, 2);
	} else if (!skip_prefix(s, "\\") || skip_any(s, "01234567", 3) == 0) {
		skip_rune(s);
	}
	size->instructions += is_ascii_only(text_since(s, from)) ? ASCII_INSTRUCTIONS :
								   WIDE_INSTRUCTIONS;
	emit(s, text_since(s, from));
	return OK;
}

static bool
is_at_class_escape(const struct scanner *s)
{
	struct str rest = remaining(s);

	return rest.len >= 2 && rest.p[0] == '\\' && memchr("dDsSwWpP", rest.p[1], 8) != NULL;
}

/* Translates one item of a bracketed class, such as a, a-z, \d or [:alpha:]. */
static enum err
scan_class_item(struct scanner *s, struct class_size *size)
{
	bool can_start_range = !is_at_class_escape(s);
	size_t from = s->at;
	enum err e;

	if (str_starts_with(remaining(s), STR("[:"))) {
		if (from + 2 < s->posix_end) {
			s->at = (size_t)str_find(s->text, STR(":]"), from + 2) + 2;
			size->instructions += WIDE_INSTRUCTIONS;
			emit(s, text_since(s, from));
			return OK;
		}
		/* RE2 would search the rest of the pattern for ":]", once for each "[:". */
		emit(s, STR("\\"));
	}
	e = scan_character(s, size);
	if (e != OK || !can_start_range || str_starts_with(remaining(s), STR("-]")) ||
	    !skip_prefix(s, "-"))
		return e;
	emit(s, STR("-"));
	return scan_character(s, size);
}

/* Translates a bracketed class, whose first item may be a literal "]". */
static enum err
scan_class(struct scanner *s, struct class_size *size)
{
	size_t from = s->at++;
	enum err e;

	if (skip_prefix(s, "^"))
		size->instructions += WIDE_INSTRUCTIONS;
	emit(s, text_since(s, from));
	do {
		if (s->at == s->text.len)
			return pattern_error(s->diag, "missing closing ]", text_since(s, from));
		size->items++;
		e = scan_class_item(s, size);
	} while (e == OK && !skip_prefix(s, "]"));
	emit(s, STR("]"));
	return e;
}

static void
atom_begin(struct scanner *s)
{
	buf_add_c(&s->out->partial_pattern, "(?:");
}

static void
atom_end(struct scanner *s, struct operand operand)
{
	buf_add_c(&s->out->partial_pattern, "|\\z)");
	push_operand(s, operand);
}

static bool
is_assertion(struct str text)
{
	static const char *const assertions[] = { "^", "$", "\\b", "\\B", "\\z" };

	for (size_t i = 0; i < ARRAY_LEN(assertions); i++)
		if (str_eq_c(text, assertions[i]))
			return true;
	return false;
}

static enum err
scan_atom(struct scanner *s)
{
	char first = s->text.p[s->at];
	struct class_size size = { .instructions = first == '.' ? WIDE_INSTRUCTIONS : 0 };
	bool is_class = first == '.' || first == '[' || is_at_class_escape(s);
	struct operand operand;
	size_t from = s->at;
	enum err e;

	/* No further text makes the start of the text match later, so it needs no alternative. */
	if (skip_prefix(s, "\\A") || (!s->may_be_multiline && skip_prefix(s, "^"))) {
		emit(s, text_since(s, from));
		push_operand(s, atom(ASCII_INSTRUCTIONS, false));
		return OK;
	}
	if (str_starts_with(remaining(s), STR("\\B")))
		s->out->has_non_boundary = true;
	atom_begin(s);
	if (first == '{') /* It starts no repetition. */
		emit(s, STR("\\"));
	e = first == '[' ? scan_class(s, &size) : scan_character(s, &size);
	size.instructions += MIN(size.unicode_instructions, (uint64_t)UNICODE_UNION_INSTRUCTIONS);
	operand = atom(size.instructions, !is_assertion(text_since(s, from)));
	operand.size.atoms += MIN(size.items, (uint64_t)ITEMS_COUNTED_MAX) / ITEMS_PER_ATOM;
	if (is_class)
		operand.size.class_steps = CLASS_ATOM_STEPS * operand.size.atoms +
		    (size.unicode_instructions != 0 ? UNICODE_CLASS_STEPS : 0);
	atom_end(s, operand);
	return e;
}

/* Translates the literal text that follows \Q, up to \E or the end of the pattern. */
static void
scan_quoted(struct scanner *s)
{
	emit(s, STR("\\Q\\E")); /* Even an empty quotation separates two operators. */
	while (s->at < s->text.len && !skip_prefix(s, "\\E")) {
		size_t from = s->at;

		skip_rune(s);
		atom_begin(s);
		emit(s, STR("\\Q"));
		emit(s, text_since(s, from));
		emit(s, STR("\\E"));
		atom_end(s, atom(s->at - from, true));
	}
}

/* -- Groups -- */

/* Reads the name and the ">" of the group that starts at `from`. */
static enum err
scan_group_name(struct scanner *s, size_t from, struct str *ret_name)
{
	static const char word[] = "0123456789_abcdefghijklmnopqrstuvwxyz"
				   "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
	size_t name_at = s->at;
	ptrdiff_t end;

	skip_any(s, word, SIZE_MAX);
	*ret_name = text_since(s, name_at);
	if (ret_name->len > 0 && skip_prefix(s, ">"))
		return OK;
	end = str_find(s->text, STR(">"), name_at);
	s->at = end < 0 ? s->text.len : (size_t)end + 1;
	return pattern_error(s->diag, "invalid named capture", text_since(s, from));
}

/* Translates "(", "(?P<name>", "(?<name>", "(?flags:" or "(?flags)". */
static enum err
scan_group_start(struct scanner *s)
{
	size_t from = s->at++, capturing_depth = s->group.capturing_depth;
	struct str name = STR("");

	if (skip_prefix(s, "?P<") || skip_prefix(s, "?<")) {
		if (scan_group_name(s, from, &name) != OK)
			return ERR_SYNTAX;
	}
	if (name.len == 0 && skip_prefix(s, "?")) {
		size_t n_flags = skip_any(s, "imsU-", SIZE_MAX);
		bool is_group = !skip_prefix(s, ")");

		if (is_group && !skip_prefix(s, ":")) {
			skip_rune(s);
			return pattern_error(s->diag, "invalid or unsupported Perl syntax",
			    text_since(s, from));
		}
		if (memchr(s->text.p + from + 2, 'm', n_flags) != NULL)
			s->may_be_multiline = true;
		emit(s, text_since(s, from));
		if (!is_group)
			return OK;
	} else {
		capturing_depth++;
		vec_push(&s->out->group_names, name);
		/* The empty quotation keeps a "?" after the name from joining the "(". */
		emit(s, name.len > 0 ? STR("(\\Q\\E") : STR("("));
	}
	push_operand(s, (struct operand){ 0 });
	vec_push(&s->outer_groups, s->group);
	/* A group records its start and its end. */
	s->group = (struct group){ .sum = atom(2 * ASCII_INSTRUCTIONS, false),
		.capturing_depth = capturing_depth };
	s->out->depth = MAX(s->out->depth, s->outer_groups.n);
	if (capturing_depth >= NESTING_MAX)
		return pattern_error(s->diag, "expression nests too deeply", s->text);
	if (s->outer_groups.n >= NESTING_MAX) /* Go does not count all other groups. */
		return pattern_refuse(s->diag, "such deep nesting is not supported", s->text);
	return OK;
}

/* RE2 merges neighboring alternatives into one class. Its release in Debian 12 loses case variants
 * when it does, so that a|[Aa] does not match "A". Merging a large class again at each level of
 * nesting also takes seconds. An alternative that never matches keeps the neighbors apart, and
 * RE2 compiles it to nothing. */
static void
end_alternative(struct scanner *s)
{
	emit(s, STR("|(?-i:[^\\s\\S]+)|"));
	push_operand(s, atom(ASCII_INSTRUCTIONS, false));
	s->group.has_empty_alternative |= !s->group.sum.reads_text;
	s->group.sum.reads_text = false;
}

static enum err
end_group(struct scanner *s)
{
	if (s->outer_groups.n == 0)
		return pattern_error(s->diag, "unexpected )", s->text);
	emit(s, STR(")"));
	push_operand(s, (struct operand){ 0 });
	s->last = s->group.sum;
	if (s->group.has_empty_alternative)
		s->last.reads_text = false;
	s->group = vec_pop(&s->outer_groups);
	return OK;
}

/* -- Repetitions -- */

/* Reads a count, which has no leading zero. */
static bool
read_count(struct scanner *s, uint64_t *ret)
{
	size_t from = s->at, n = skip_any(s, "0123456789", COUNT_DIGITS_MAX);

	if (n == 0 || (n > 1 && s->text.p[from] == '0'))
		return false;
	*ret = 0;
	for (size_t i = from; i < s->at; i++)
		*ret = *ret * 10 + (uint64_t)(s->text.p[i] - '0');
	return true;
}

/* Reads "n}", "n,}" or "n,m}". */
static bool
read_counts(struct scanner *s, struct repetition *r)
{
	if (!read_count(s, &r->min))
		return false;
	r->max = r->min;
	r->is_unbounded = skip_prefix(s, ",}");
	if (r->is_unbounded || skip_prefix(s, "}"))
		return true;
	return skip_prefix(s, ",") && read_count(s, &r->max) && skip_prefix(s, "}");
}

/* Reads a repetition operator, or reads nothing and returns false. */
static bool
read_repetition(struct scanner *s, struct repetition *r)
{
	size_t from = s->at;

	if (skip_prefix(s, "*")) {
		*r = (struct repetition){ 0, 0, true };
	} else if (skip_prefix(s, "+")) {
		*r = (struct repetition){ 1, 1, true };
	} else if (skip_prefix(s, "?")) {
		*r = (struct repetition){ 0, 1, false };
	} else if (!skip_prefix(s, "{") || !read_counts(s, r)) {
		s->at = from;
		return false;
	}
	skip_any(s, "?", 1); /* The repetition is non-greedy. */
	return true;
}

static enum err
repeat_operand(struct scanner *s, struct repetition r, struct str text)
{
	struct operand *last = &s->last;
	uint64_t copies = MAX(r.max, (uint64_t)1);

	last->copies *= copies;
	if (r.min > r.max || last->copies > COPIES_MAX)
		return pattern_error(s->diag, "invalid repeat count", text);
	last->size.atoms *= copies;
	last->size.class_steps *= copies;
	/* Each copy may need an instruction that skips or repeats it. */
	last->size.instructions = (last->size.instructions + 1) * copies;
	last->size.optional_copies = last->size.optional_copies * copies + (r.max - r.min);
	if (r.is_unbounded && !last->reads_text)
		s->out->has_empty_loop = true;
	if (r.min == 0)
		last->reads_text = false;
	emit(s, text);
	return OK;
}

/* -- Patterns -- */

static enum err
scan_next(struct scanner *s)
{
	size_t from = s->at;
	struct repetition repetition;

	if (read_repetition(s, &repetition))
		return repeat_operand(s, repetition, text_since(s, from));
	if (s->text.p[s->at] == '(')
		return scan_group_start(s);
	if (skip_prefix(s, ")"))
		return end_group(s);
	if (skip_prefix(s, "|")) {
		end_alternative(s);
	} else if (skip_prefix(s, "\\Q")) {
		scan_quoted(s);
	} else {
		return scan_atom(s);
	}
	return OK;
}

static size_t
find_posix_end(struct str text)
{
	size_t end = text.len;

	while (end >= 2 && memcmp(text.p + end - 2, ":]", 2) != 0)
		end--;
	return end >= 2 ? end - 1 : 0;
}

enum err
translate_pattern(struct str pattern, struct translation *t, struct diag *diag)
{
	struct scanner s = {
		.text = pattern, .posix_end = find_posix_end(pattern), .out = t, .diag = diag
	};
	enum err e = OK;

	vec_push(&t->group_names, STR(""));
	while (e == OK && s.at < pattern.len)
		e = scan_next(&s);
	if (e == OK && s.outer_groups.n > 0)
		e = pattern_error(diag, "missing closing )", pattern);
	vec_fini(&s.outer_groups);
	push_operand(&s, (struct operand){ 0 });
	t->size = s.group.sum.size;
	return e;
}

void
translation_fini(struct translation *t)
{
	buf_fini(&t->pattern);
	buf_fini(&t->partial_pattern);
	vec_fini(&t->group_names);
}
