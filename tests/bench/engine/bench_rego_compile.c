/* Measures the time and peak memory of compiling a large generated policy.
 *
 *   bench_rego_compile RULES
 *
 * It compiles once, with cold caches as in real use, and prints `ms TIME` and
 * `kb PEAK`. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "rego/rego.h"

enum {
	RULES_MAX = 1000 * 1000,
};

static void
write_rules(struct buf *out, unsigned n)
{
	buf_add_c(out, "package big\n\n");
	for (unsigned i = 0; i < n; i++)
		buf_printf(out,
		    "p%u contains x if {\n"
		    "\tinput.kind == \"k%u\"\n"
		    "\tsome x in input.list\n"
		    "\tx > %u\n"
		    "\tnot denied_%u[x]\n}\n\n"
		    "denied_%u[x] := y if y := data.limits[x][%u]\n\n",
		    i / 2, i, i % 100, i / 2, i / 2, i % 7);
}

static int
compile_rules(unsigned n)
{
	struct buf text = { 0 };
	struct rego_source source = { "big.rego", STR(""), REGO_V1 };
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_policy *policy = NULL;
	struct rusage usage;
	int64_t start, elapsed;

	write_rules(&text, n / 2);
	source.text = buf_str(&text);
	start = clock_mono_ns();
	if (rego_compile(&source, 1, NULL, &policy, &errors) != OK) {
		fprintf(stderr, "bench_rego_compile: cannot compile the generated policy\n");
		return 1;
	}
	elapsed = clock_mono_ns() - start;
	rego_policy_unref(policy);
	arena_free(errors.arena);
	buf_fini(&text);
	getrusage(RUSAGE_SELF, &usage);
	printf("ms %.2f\nkb %ld\n", (double)elapsed / 1e6, usage.ru_maxrss);
	return 0;
}

int
main(int argc, char **argv)
{
	unsigned long n = argc == 2 ? strtoul(argv[1], NULL, 10) : 0;

	if (n == 0 || n > RULES_MAX) {
		fprintf(stderr, "usage: bench_rego_compile RULES\n");
		return 2;
	}
	return compile_rules((unsigned)n);
}
