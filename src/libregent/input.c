/* Input projection: decodes only the parts of a JSON input that the query can
 * read.
 *
 * An input is set before its query is known, so the previous query is assumed
 * and the bytes are kept. If a different query runs, they are decoded again in
 * full. That is slower than one full decode, so projection then pauses for
 * FULL_DECODE_INPUTS inputs. */
#include "libregent/internal.h"

enum { FULL_DECODE_INPUTS = 32 };

struct input_reads *
input_reads_new(const struct rego_query *query)
{
	struct arena *arena = arena_new();
	struct input_reads *reads = arena_alloc(arena, sizeof(*reads));

	atomic_init(&reads->refs, 1);
	reads->arena = arena;
	reads->n_slots = rego_query_n_slots(query);
	reads->parts = rego_query_input_projection(query, arena);
	if (reads->parts != NULL)
		return reads;
	arena_free(arena);
	return NULL;
}

void
input_reads_unref(struct input_reads *reads)
{
	if (reads != NULL && atomic_fetch_sub_explicit(&reads->refs, 1, memory_order_acq_rel) == 1)
		arena_free(reads->arena);
}

void
input_init(struct input *input)
{
	*input = (struct input){ .arena = arena_new(), .before = arena_new() };
}

void
input_fini(struct input *input)
{
	input_reads_unref(input->reads);
	arena_free(input->arena);
	arena_free(input->before);
}

void
input_begin(struct input *input)
{
	struct arena *last = input->arena;

	input_discard_bytes(input);
	if (input->borrowed) {
		input->arena = input->before;
		input->before = last;
		input->borrowed = false;
	}
	arena_reset(input->arena);
}

enum err
input_read(struct input *input, enum input_format format, struct str bytes, struct value *ret,
    struct diag *diag)
{
	bool project = input->reads != NULL && input->full_decodes_left == 0;
	enum err e;

	input_begin(input);
	if (format == INPUT_MSGPACK)
		return value_from_msgpack(input->arena, bytes, NULL, ret, diag);
	input->full_decodes_left -= input->full_decodes_left > 0;
	e = projection_from_json(input->arena, bytes, NULL, project ? input->reads->parts : NULL,
	    ret, input->slots, diag);
	if (e == OK && project)
		input->bytes = str_from(arena_memdup(input->arena, bytes.p, bytes.len), bytes.len);
	return e;
}

void
input_discard_bytes(struct input *input)
{
	input->bytes.p = NULL;
}

static void
change_query(struct input *input, struct input_reads *reads, struct value *v)
{
	/* This cannot fail: the bytes were validated, and the arena has no limit. */
	if (input->bytes.p != NULL)
		MUST(value_from_json(input->arena, input->bytes, NULL, v, NULL) == OK);
	input_discard_bytes(input);
	if (input->reads != NULL)
		input->full_decodes_left = FULL_DECODE_INPUTS;
	input_reads_unref(input->reads);
	input->reads = reads;
	if (reads == NULL)
		return;
	atomic_fetch_add_explicit(&reads->refs, 1, memory_order_relaxed);
	memset(input->slots, 0, reads->n_slots * sizeof(*input->slots));
}

void
input_prepare(struct input *input, struct input_reads *reads, struct rego_eval *eval)
{
	if (reads != input->reads)
		change_query(input, reads, &eval->input);
	input->borrowed = true;
	eval->slots = input->bytes.p != NULL ? input->slots : NULL;
}
