/* Measures the JSON and MessagePack codecs and number arithmetic.
 *
 *   bench_value_codecs               prints nanoseconds per operation
 *   bench_value_codecs --rows        prints `NAME MB/s` for contrib/bench
 *   bench_value_codecs --texts FILE  prints MB/s for one JSON text per line
 *
 * --texts takes the output of `bench_eval --inputs`, measures CPU time and
 * includes a plain copy as a baseline. Many different texts are more realistic
 * than a repeated one. */
#include <stdio.h>
#include <time.h>

#include "value/value.h"

enum { ROUNDS = 100000, TEXT_ROUNDS = 20, FILE_MAX = 64 << 20 };

static const char document[] = "{\"target\":{\"region\":\"eu-west\",\"namespace\":\"shop\","
			       "\"kind\":\"deployment\",\"name\":\"checkout\"},\"metrics\":{"
			       "\"rps\":1234.5,\"p99_ms\":231,\"errors\":0.013,\"cpu\":0.71,"
			       "\"history\":[1,2,3,4,5,6,7,8,9,10]},\"replicas\":{\"current\":7,"
			       "\"min\":2,\"max\":40},\"labels\":{\"team\":\"payments\","
			       "\"tier\":\"frontend\"},\"paused\":false}";

enum operation { READ_JSON, WRITE_JSON, READ_MSGPACK, WRITE_MSGPACK, ADD, DIVIDE };
static const struct {
	const char *name, *row;
} names[] = {
	{ "JSON in", "json_in" },
	{ "JSON out", "json_out" },
	{ "MessagePack in", "msgpack_in" },
	{ "MessagePack out", "msgpack_out" },
	{ "1.1 + 3.7", NULL },
	{ "1.1 / 3.7", NULL },
};

struct bench {
	struct arena *arena;
	struct value document, x, y;
	struct buf packed, out;
};

static enum err
run_once(struct bench *b, enum operation op)
{
	struct value v;

	arena_reset(b->arena);
	buf_clear(&b->out);
	switch (op) {
	case READ_JSON:
		return value_from_json(b->arena, str_from_c(document), NULL, &v, NULL);
	case READ_MSGPACK:
		return value_from_msgpack(b->arena, buf_str(&b->packed), NULL, &v, NULL);
	case WRITE_JSON:
		value_to_json(b->document, JSON_COMPACT, &b->out);
		return OK;
	case WRITE_MSGPACK:
		value_to_msgpack(b->document, &b->out);
		return OK;
	case ADD:
		return value_arith(b->arena, VALUE_ADD, b->x, b->y, &v, NULL);
	case DIVIDE:
		return value_arith(b->arena, VALUE_DIV, b->x, b->y, &v, NULL);
	}
	return ERR_INVAL;
}

static void
print_result(const struct bench *b, enum operation op, double ns, bool rows)
{
	size_t len = op <= WRITE_JSON ? sizeof(document) - 1 : b->packed.len;

	if (!rows)
		printf("%-16s %6.0f ns\n", names[op].name, ns);
	else if (names[op].row != NULL)
		printf("%s %.0f\n", names[op].row,
		    (double)len * 1000 / ns); /* One byte per nanosecond is 1000 MB/s. */
}

static bool
prepare(struct bench *b, struct arena *setup_arena)
{
	if (value_from_json(setup_arena, str_from_c(document), NULL, &b->document, NULL) != OK ||
	    value_number_parse(setup_arena, STR("1.1"), &b->x, NULL) != OK ||
	    value_number_parse(setup_arena, STR("3.7"), &b->y, NULL) != OK)
		return false;
	value_to_msgpack(b->document, &b->packed);
	return true;
}

/* Throughput over many texts */

static int64_t
cpu_ns(void)
{
	struct timespec t;

	MUST(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) == 0);
	return t.tv_sec * NS_PER_S + t.tv_nsec;
}

enum { TEXTS_IN, TEXTS_OUT, TEXTS_COPIED };

struct texts {
	struct arena *setup_arena, *arena;
	VEC(struct str) list;
	struct value *values;
	struct buf out;
};

/* Processes all texts once and returns the CPU time in nanoseconds. */
static int64_t
run_pass(struct texts *t, int kind)
{
	int64_t begin = cpu_ns();

	for (size_t i = 0; i < t->list.n; i++) {
		arena_reset(t->arena);
		buf_clear(&t->out);
		if (kind == TEXTS_IN)
			MUST(value_from_json(t->arena, t->list.items[i], NULL, &t->values[i],
				 NULL) == OK);
		else if (kind == TEXTS_OUT)
			value_to_json(t->values[i], JSON_COMPACT, &t->out);
		else
			buf_add_str(&t->out, t->list.items[i]);
	}
	return cpu_ns() - begin;
}

static int
measure_texts(const char *file)
{
	static const char *const kinds[] = { "in", "out", "copied" };
	struct texts t = { .setup_arena = arena_new(), .arena = arena_new() };
	struct buf text = { 0 };
	struct diag diag;
	const char *p, *end;

	if (file_read(file, FILE_MAX, &text, &diag) != OK) {
		fprintf(stderr, "%s\n", diag.text);
		return 1;
	}
	for (p = buf_cstr(&text); (end = strchr(p, '\n')) != NULL; p = end + 1)
		vec_push(&t.list, str_from(p, (size_t)(end - p)));
	t.values = arena_array(t.setup_arena, t.list.n, sizeof(*t.values));
	for (int kind = TEXTS_IN; kind <= TEXTS_COPIED; kind++) {
		int64_t best = INT64_MAX;

		for (int i = 0; i < TEXT_ROUNDS; i++)
			best = MIN(best, run_pass(&t, kind));
		printf("%s %.0f MB/s\n", kinds[kind], (double)text.len * 1000 / (double)best);
		for (size_t i = 0; kind == TEXTS_IN && i < t.list.n; i++)
			MUST(value_from_json(t.setup_arena, t.list.items[i], NULL, &t.values[i],
				 NULL) == OK);
	}
	vec_fini(&t.list);
	buf_fini(&t.out);
	buf_fini(&text);
	arena_free(t.arena);
	arena_free(t.setup_arena);
	return 0;
}

int
main(int argc, char **argv)
{
	bool rows = argc == 2 && strcmp(argv[1], "--rows") == 0;
	struct bench b = { 0 };
	struct arena *setup_arena;
	bool ok;

	if (argc == 3 && strcmp(argv[1], "--texts") == 0)
		return measure_texts(argv[2]);
	b.arena = arena_new();
	setup_arena = arena_new();
	ok = prepare(&b, setup_arena);
	for (int op = READ_JSON; op <= DIVIDE && ok; op++) {
		int64_t begin = clock_mono_ns();

		for (int i = 0; i < ROUNDS && ok; i++)
			ok = run_once(&b, (enum operation)op) == OK;
		print_result(&b, (enum operation)op, (double)(clock_mono_ns() - begin) / ROUNDS,
		    rows);
	}
	buf_fini(&b.packed);
	buf_fini(&b.out);
	arena_free(b.arena);
	arena_free(setup_arena);
	return ok ? 0 : 1;
}
