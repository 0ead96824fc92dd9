/* The request bodies of notifications. All functions are pure. */
#pragma once

#include "controller/notify/outbox.h"

enum message_format {
#define FORMAT(id, ...) MESSAGE_##id,
#include "api/notify_formats.def"
	MESSAGE_FORMATS,
};

struct webhook { /* the parts of a URL; empty if it is invalid */
	struct str origin, path;
};

struct message {
	enum message_format format;
	const char *cluster; /* its name */
	uint64_t member; /* the sender */
	struct str receiver; /* its name */
	int64_t wall_ns;
	const struct outbox_batch *batch; /* NULL for a test message */
};

struct message_format_row {
	const char *name;
	bool (*matches_url)(const struct webhook *webhook);
	struct value (*render)(const struct message *message, bool test, struct arena *arena);
	const char *path; /* of the API, which is appended to a URL that lacks it */
	/* The receiver is not a chat: it needs open incidents repeated, and no pauses. */
	bool wants_refresh;
};
/* The rows of api/notify_formats.def. */
extern const struct message_format_row message_formats[MESSAGE_FORMATS];

/* Returns the format that suits a URL. */
enum message_format message_format_infer(const struct webhook *webhook);

/* Returns the format with this name, or MESSAGE_FORMATS. */
enum message_format message_format_parse(struct str name);

/* Appends the message as JSON. */
void message_render(const struct message *message, struct buf *out);
