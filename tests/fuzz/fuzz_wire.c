/* Fuzzes the wire protocol decoder on every channel. An accepted message must
 * round-trip. */
#include <assert.h>

#include "api/wire/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct str bytes = str_from((const char *)data, size);

	for (int channel = 0; channel <= WIRE_CHANNEL_REPORT; channel++) {
		struct wire_message message, again;
		struct buf out = { 0 };
		struct diag diag;
		enum err e;

		if (wire_decode(arena, bytes, (enum wire_channel)channel, &message, &diag) != OK)
			continue;
		e = wire_encode(&message, &out, &diag);
		assert(e == OK || e == ERR_LIMIT);
		if (e == OK) {
			e = wire_decode(arena, buf_str(&out), (enum wire_channel)channel, &again,
			    &diag);
			assert(e == OK && again.type == message.type);
			assert(value_eq(again.fields, message.fields));
			assert(str_eq(again.body, message.body));
		}
		buf_fini(&out);
	}
	arena_free(arena);
	return 0;
}
