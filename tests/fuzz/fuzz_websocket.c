/* Fuzzes the WebSocket upgrade parser and the frame scanner. The canonical form of an
 * accepted request must mean the same, and the scan must not depend on how the bytes
 * are split. */
#include <assert.h>

#include "net/sp/websocket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_upgrade(struct str bytes)
{
	struct ws_upgrade upgrade, again;
	struct buf canonical = { 0 };

	if (ws_upgrade_parse(bytes, "a:1", &upgrade, NULL) != OK)
		return;
	ws_upgrade_write(&upgrade, "a:1", &canonical);
	assert(memchr(canonical.data, '%', canonical.len) == NULL);
	MUST(ws_upgrade_parse(buf_str(&canonical), "a:1", &again, NULL) == OK);
	assert(again.route == upgrade.route && strcmp(again.key, upgrade.key) == 0);
	assert(strcmp(again.feed, upgrade.feed) == 0);
	buf_fini(&canonical);
}

/* Returns the number of messages before the end or the first error. */
static size_t
count_messages(struct str bytes, size_t chunk)
{
	struct ws_scanner scanner = { 0 };
	size_t n_messages = 0;

	for (size_t at = 0, len; at < bytes.len; at += len) {
		bool complete;

		len = MIN(MIN(chunk, bytes.len - at), ws_scanner_wanted(&scanner));
		if (ws_scan(&scanner, str_from(bytes.p + at, len), 0, &complete, NULL) != OK)
			break;
		n_messages += complete;
	}
	return n_messages;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from((const char *)data, size);

	check_upgrade(bytes);
	MUST(count_messages(bytes, 1) == count_messages(bytes, SIZE_MAX));
	return 0;
}
