/* Fuzzes the decision log spool with the input as a corrupt segment. A valid
 * event that is added afterwards must still be read, and the spool must drain
 * completely. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "opa/decision_log/spool.h"

enum { SPOOL_MAX = 64 << 20, BATCH_SIZE = 100 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

/* Drains the spool and leaves the last batch in `ret`. */
static void
read_all(struct spool *spool, struct buf *ret)
{
	do {
		buf_clear(ret);
		if (spool_peek(spool, BATCH_SIZE, ret) == 0)
			break;
		must(ret->len > 0);
		spool_ack(spool);
	} while (!str_ends_with(buf_str(ret), STR("{\"last\":1}")));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char dir[] = "/tmp/regent-fuzz-XXXXXX";
	struct spool *spool;
	struct buf path = { 0 }, event = { 0 };
	struct diag diag = { 0 };

	must(mkdtemp(dir) != NULL);
	buf_printf(&path, "%s/000000000001-0", dir);
	must(file_write(buf_cstr(&path), data, size, &diag) == OK);
	must(spool_open(dir, SPOOL_MAX, &spool, &diag) == OK);
	must(spool_add(spool, STR("{\"last\":1}\n"), &diag) == OK);
	read_all(spool, &event);
	must(str_ends_with(buf_str(&event), STR("{\"last\":1}")));
	must(spool_bytes(spool) == 0);
	must(spool_peek(spool, BATCH_SIZE, &event) == 0);
	spool_close(spool);
	must(file_remove_tree(dir, &diag) == OK);
	buf_fini(&path);
	buf_fini(&event);
	return 0;
}
