/* Lists the conflicting values in a conflict error. The function is rerun after
 * the error, so normal evaluation pays nothing. */
#include "base/ascii.h"
#include "rego/vm/internal.h"

enum {
	CONFLICTS_MAX = 10, /* Values listed in an error. */
	CONFLICT_SIZE_MAX = 1 << 20, /* The largest value that is printed. */
	CONFLICT_TEXT_MAX = 80, /* Characters per value. */
};

struct conflict_value {
	const struct ast_loc *loc;
	struct value v;
};

/* The first value, followed by one value from each rule that conflicts with it. */
struct conflicts {
	struct conflict_value items[CONFLICTS_MAX];
	size_t n;
	bool more;
};

void
conflicts_add(struct conflicts *conflicts, const struct ast_loc *loc, struct value v)
{
	static const struct ast_loc nowhere;

	if (conflicts->n > 0 && value_eq(conflicts->items[0].v, v))
		return;
	if (loc == NULL)
		loc = &nowhere;
	for (size_t i = 1; i < conflicts->n; i++)
		if (conflicts->items[i].loc == loc)
			return;
	if (conflicts->n == CONFLICTS_MAX) {
		conflicts->more = true;
		return;
	}
	conflicts->items[conflicts->n++] = (struct conflict_value){ loc, v };
}

static int
loc_cmp(const struct ast_loc *a, const struct ast_loc *b)
{
	int order = 0;

	if (a->file != NULL && b->file != NULL)
		order = strcmp(a->file, b->file);
	if (order != 0)
		return order;
	if (a->row != b->row)
		return a->row < b->row ? -1 : 1;
	return a->col < b->col ? -1 : a->col > b->col;
}

/* Sorts by source location, stably. */
static void
sort(struct conflicts *conflicts)
{
	struct conflict_value *items = conflicts->items;

	for (size_t i = 1; i < conflicts->n; i++)
		for (size_t j = i; j > 0 && loc_cmp(items[j - 1].loc, items[j].loc) > 0; j--) {
			struct conflict_value swap = items[j];

			items[j] = items[j - 1];
			items[j - 1] = swap;
		}
}

/* Appends a value on one line, truncated if it is long. */
static void
format_value(struct value v, struct buf *out)
{
	struct buf text = { 0 };
	size_t n = 0, i = 0;
	bool space = false;

	if (value_total_size(v) <= CONFLICT_SIZE_MAX)
		value_to_rego(v, &text);
	else
		buf_printf(&text, "(a large %s)", value_type_name(v));
	while (i < text.len && n < CONFLICT_TEXT_MAX) {
		uint32_t rune;
		unsigned len = utf8_decode(text.data + i, text.len - i, &rune);

		if (!ascii_is_space(text.data[i])) {
			buf_add(out, text.data + i, len);
			n++;
		} else if (!space) {
			buf_add_byte(out, ' ');
			n++;
		}
		space = ascii_is_space(text.data[i]);
		i += len;
	}
	if (i < text.len)
		buf_add_c(out, "...");
	buf_fini(&text);
}

static void
format(const struct conflicts *conflicts, struct buf *out)
{
	buf_add_byte(out, ':');
	for (size_t i = 0; i < conflicts->n; i++) {
		const struct ast_loc *loc = conflicts->items[i].loc;

		buf_add_c(out, "\n  ");
		format_value(conflicts->items[i].v, out);
		if (loc->file != NULL && loc->file[0] != '\0')
			buf_printf(out, " at %s:%u", loc->file, loc->row);
		else
			buf_printf(out, " at %u:%u", loc->row, loc->col);
	}
	if (conflicts->more)
		buf_add_c(out, "\n  ...");
}

void
conflicts_list(struct vm *vm, struct frame *frame)
{
	struct conflicts conflicts = { .n = 0 };
	struct rego_errors *errors = vm->errors;
	size_t n_errors = errors->list.n;
	struct rego_error *error;
	struct buf text = { 0 };

	vm->failure = OK;
	vm->conflict = NULL;
	vm->ctx.print = NULL; /* The first run has already printed. */
	frame->conflicts = &conflicts;
	frame_reset(frame, NULL);
	(void)vm_exec(vm, frame, frame->func->body);
	vm->failure = ERR_EVAL;
	errors->list.n = n_errors; /* Errors from the rerun are not the cause. */
	if (conflicts.n < 2)
		return;
	sort(&conflicts);
	error = &vec_last(&errors->list);
	buf_add_c(&text, error->text);
	format(&conflicts, &text);
	error->text = buf_move(errors->arena, &text).p;
}
