/* Runs the test vectors of the client libraries on the agent's copy of their breaker. */
#include "unit/harness.h"

#include <stdio.h>
#include <stdlib.h>

#include "decision/breaker/client_breaker.h"

/* Applies one operation of the test vectors, and returns true if it admitted a call. */
static bool
apply_vector(struct client_breaker *breaker, const char *op, int64_t now_ms)
{
	if (strcmp(op, "admit") == 0) {
		if (!client_breaker_allows(breaker, now_ms))
			return false;
		client_breaker_begin_probe(breaker, &client_breaker_defaults, now_ms);
		return true;
	}
	if (strcmp(op, "success") == 0)
		client_breaker_success(breaker);
	else if (strcmp(op, "failure") == 0)
		client_breaker_failure(breaker, &client_breaker_defaults, now_ms);
	else
		*breaker = (struct client_breaker){ 0 };
	return false;
}

static FILE *
open_vectors(void)
{
	const char *top = getenv("srcdir");
	struct buf path = { 0 };
	FILE *file;

	buf_printf(&path, "%s/tests/integration/clients/local_breaker.txt",
	    top == NULL ? "." : top);
	file = fopen(buf_cstr(&path), "r");
	buf_fini(&path);
	assert_non_null(file);
	return file;
}

TEST(breaker_passes_the_test_vectors)
{
	struct client_breaker breaker = { 0 };
	char line[256], op[16], want[16];
	FILE *file = open_vectors();
	bool is_skipped = false;
	unsigned steps = 0;

	while (fgets(line, sizeof(line), file) != NULL) {
		unsigned now_ms, retry_after_ms, times, admitted;

		if (line[0] == '#' || line[0] == '\n')
			continue;
		assert_int_equal(sscanf(line, "%15s %u %u %u %u %15s", op, &now_ms, &retry_after_ms,
				     &times, &admitted, want),
		    6);
		/* Only the libraries honor Retry-After and can be forced. The steps that depend on
		 * either last until the next reset. */
		if (strcmp(op, "reset") == 0)
			is_skipped = false;
		else if (retry_after_ms != 0 || strstr(op, "force_") != NULL)
			is_skipped = true;
		if (is_skipped)
			continue;
		while (times-- > 0)
			admitted -= apply_vector(&breaker, op, now_ms);
		if (admitted != 0 || breaker.is_open != (strcmp(want, "closed") != 0))
			fail_msg("%s", line);
		steps++;
	}
	assert_int_equal(fclose(file), 0);
	assert_true(steps > 50);
}
