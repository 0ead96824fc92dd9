/* The request bodies of notifications. All functions are pure. */
#pragma once

#include "controller/notify/outbox.h"

enum message_format { MESSAGE_JSON, MESSAGE_SLACK, MESSAGE_ALERTMANAGER, MESSAGE_FORMATS };

extern const char *const message_format_names[MESSAGE_FORMATS];

struct message {
	enum message_format format;
	const char *cluster; /* its name */
	uint64_t member; /* the sender */
	struct str receiver; /* its name */
	int64_t wall_ns;
	const struct outbox_batch *batch; /* NULL for a test message */
};

/* Returns the format with this name, or MESSAGE_FORMATS. */
enum message_format message_format_parse(struct str name);

/* Appends the message as JSON. */
void message_render(const struct message *message, struct buf *out);
