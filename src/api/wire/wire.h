/* The front door of wire: every message that passes between programs.
 *
 * A message is a type, a map of fields, and a body of raw bytes that may be
 * empty. message.def lists them all; reading and writing follow that table, so
 * what does not fit it never reaches anyone. As bytes:
 *
 *	format (1 byte) | length of map (4, big-endian) | map | body
 *
 * The map is canonical MessagePack with the type's name under "t". On a stream
 * a frame is one message, with net's 4-byte length in front; over nng a message
 * is one message. An unknown format, type or field is refused by name. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "regent/version.h"
#include "value/value.h"

enum {
	WIRE_FORMAT = REGENT_FORMAT_MESSAGE,
	WIRE_PROTOCOL = REGENT_PROTOCOL_ADMIN, /* grows with its meaning */
	WIRE_HEADER = 5, /* bytes before the map */
	WIRE_ADMIN_MAX = 8 << 20, /* bytes of an admin message */
	WIRE_PEER_MAX = 8 << 20, /* bytes of a request between controllers */
	WIRE_AGENT_MAX = 1 << 20, /* bytes of any message of an agent */
	WIRE_DEPTH_MAX = 64,
	WIRE_ITEMS_MAX = 1 << 20, /* values in one message */
	WIRE_FIELDS_MAX = 16, /* fields of one message */
	WIRE_TEXT_MAX = 1024, /* bytes of a name shown in an error */
};

enum wire_channel {
	WIRE_CHANNEL_ADMIN,
	WIRE_CHANNEL_PEER,
	WIRE_CHANNEL_FEED,
	WIRE_CHANNEL_AGENT,
	WIRE_CHANNEL_REPORT,
};

enum wire_type {
#define MESSAGE(ident, name, channel, what) WIRE_##ident,
#define FIELD(name, type, need, what)
#define FIELD_AS(name, key, type, need, what)
#define END
#include "api/wire/message.def"
#undef MESSAGE
#undef FIELD
#undef FIELD_AS
#undef END
};
enum {
	WIRE__COUNT = 0
#define MESSAGE(ident, name, channel, what) +1
#define FIELD(name, type, need, what)
#define FIELD_AS(name, key, type, need, what)
#define END
#include "api/wire/message.def"
#undef MESSAGE
#undef FIELD
#undef FIELD_AS
#undef END
};

struct wire_message {
	enum wire_type type;
	struct value fields; /* an object, without "t" */
	struct str body; /* borrowed from the bytes that were read */
};

const char *wire_type_name(enum wire_type type);
enum wire_channel wire_type_channel(enum wire_type type);

/* Appends the message's bytes. ERR_INVAL when the fields do not fit the table,
 * ERR_LIMIT when it is longer than the channel allows; `out` is then as it was
 * before. */
MUST_CHECK enum err wire_encode(const struct wire_message *message,
    struct buf *out, struct diag *diag);
/* The same from pairs of name and value that ends with { NULL }: saves making
 * an object. Undefined values are left out. */
struct wire_field {
	const char *name;
	struct value value;
};
MUST_CHECK enum err wire_encode_fields(enum wire_type type,
    const struct wire_field fields[], struct str body, struct buf *out,
    struct diag *diag);

/* Reads one message that fills `bytes`. The fields live in `arena`, the body
 * in `bytes`. ERR_VERSION for an unknown format or type, ERR_LIMIT when too
 * long for the channel, ERR_INVAL when damaged or not as in the table. The
 * type must be of the channel. */
MUST_CHECK enum err wire_decode(struct arena *arena, struct str bytes,
    enum wire_channel channel, struct wire_message *ret, struct diag *diag);

/* Leases of targets (LEASE, LEASED). A holder begins nothing when it asked
 * WIRE_LEASE_GIVE_UP_MS ago for the last time with success, counted from when
 * it asked; the leader lets nobody else begin before that, the time that a hook
 * may run and WIRE_LEASE_SLACK_MS have passed since it last said yes. The yes
 * is later than the question, so how long messages take does not matter; what
 * must hold is that two clocks agree on the *length* of those times within the
 * slack (monotonic clocks do, a suspended machine does not), and that a leader
 * that was deposed knows it within two election time-outs, which the leader
 * adds. */
enum {
	WIRE_LEASE_GIVE_UP_MS = 5000,
	WIRE_LEASE_SLACK_MS = 3000,
	WIRE_LEASES_MAX = 64, /* of one agent */
};

/* -- tables of fields ----------------------------------------------------- */

enum wire_field_type {
	WIRE_FIELD_STR,
	WIRE_FIELD_NAME, /* NAME_ID */
	WIRE_FIELD_U64,
	WIRE_FIELD_I64,
	WIRE_FIELD_BOOL,
	WIRE_FIELD_LIST,
	WIRE_FIELD_MAP,
	WIRE_FIELD_ANY,
	WIRE_FIELD_MAYBE = WIRE_FIELD_BOOL, /* absent is not false */
};
enum wire_need {
	WIRE_FIELD_OPTIONAL,
	WIRE_FIELD_REQUIRED,
	WIRE_FIELD_UNSAID = WIRE_FIELD_OPTIONAL, /* for the check */
};

struct wire_spec {
	const char *name;
	enum wire_field_type type;
	enum wire_need need;
	const char *what; /* for help */
};

/* Is `object` an object with all the required fields, no unknown ones, and
 * each of its type? ERR_INVAL names `what` ("message hello") and the field. */
MUST_CHECK enum err wire_check(struct value object,
    const struct wire_spec specs[], size_t n_specs, const char *what,
    struct diag *diag);
/* The same, but others may be there, and `what` may be NULL. */
MUST_CHECK enum err wire_check_types(struct value object,
    const struct wire_spec specs[], size_t n_specs, const char *what,
    struct diag *diag);

/* -- fields of any object ------------------------------------------------- */

/* ERR_INVAL with the field's name where it is absent or of another type. The
 * `_or` forms take a default for an absent (or null) one. */
MUST_CHECK enum err wire_get_str(struct value object, const char *name,
    struct str *ret, struct diag *diag);
MUST_CHECK enum err wire_get_u64(struct value object, const char *name,
    uint64_t *ret, struct diag *diag);
MUST_CHECK enum err wire_get_i64(struct value object, const char *name,
    int64_t *ret, struct diag *diag);
MUST_CHECK enum err wire_get_bool(struct value object, const char *name,
    bool *ret, struct diag *diag);
/* Of any type; VALUE_UNDEF where absent. */
struct value wire_get(struct value object, const char *name);

/* For what was checked before (a decoded message, a row): the default also
 * where the type is another one. */
struct str wire_str_or(struct value object, const char *name,
    struct str fallback);
uint64_t wire_u64_or(struct value object, const char *name, uint64_t fallback);
int64_t wire_i64_or(struct value object, const char *name, int64_t fallback);
bool wire_bool_or(struct value object, const char *name, bool fallback);

/* Makes an object of the pairs up to { NULL }; undefined values are left
 * out. */
struct value wire_object(struct arena *arena, const struct wire_field fields[]);
/* Those fields of an object that `names` are. */
struct value wire_part(struct arena *arena, struct value object,
    const char *const names[], size_t n);
/* A u64 as a value: an int64 where it fits, else its text. */
struct value wire_u64(struct arena *arena, uint64_t u);
/* A text that was read of a struct, or that there may be: undefined where it is
 * absent. */
static inline struct value
wire_text(struct str text)
{
	return text.p == NULL ? VALUE_UNDEF : value_string(text);
}
static inline struct value
wire_text_c(const char *text)
{
	return text == NULL ? VALUE_UNDEF : value_string_c(text);
}

/* -- structs made of tables ----------------------------------------------- */

/* A table lists FIELD(name, type, need, what). With one of these as FIELD it is the
 * struct's members, the specs of wire_check, or what reads `from` into `ret`. What
 * was checked before cannot fail: a text that is absent or of another type is
 * { NULL, 0 }, a number 0, or UINT64_MAX where `need` is UNSAID. */
#define WIRE_MEMBER(name, type, need, what) WIRE_AS_##type name;
#define WIRE_SPEC(name, type, need, what) \
	WIRE_SPEC_AS(name, #name, type, need, what)
#define WIRE_READ(name, type, need, what) \
	WIRE_READ_AS(name, #name, type, need, what)
/* The same of a member that has another name outside. */
#define WIRE_MEMBER_AS(name, key, type, need, what) WIRE_AS_##type name;
#define WIRE_SPEC_AS(name, key, type, need, what) \
	{ key, WIRE_FIELD_##type, WIRE_FIELD_##need, what },
#define WIRE_READ_AS(name, key, type, need, what) \
	ret->name = WIRE_READ_##type(from, key, need);

/* Of a LIST(FIELD): struct `kind`, and kind_read(). */
#define WIRE_STRUCT(kind, LIST) \
	struct kind { \
		LIST(WIRE_MEMBER) \
	}; \
	static inline void \
	kind##_read(struct value from, struct kind *ret) \
	{ \
		LIST(WIRE_READ) \
	}

#define WIRE_AS_STR struct str
#define WIRE_AS_NAME struct str
#define WIRE_AS_U64 uint64_t
#define WIRE_AS_I64 int64_t
#define WIRE_AS_BOOL bool
#define WIRE_AS_MAYBE struct value
#define WIRE_AS_LIST struct value
#define WIRE_AS_MAP struct value
#define WIRE_AS_ANY struct value
#define WIRE_ABSENT_REQUIRED 0
#define WIRE_ABSENT_OPTIONAL 0
#define WIRE_ABSENT_UNSAID UINT64_MAX
#define WIRE_READ_STR(from, name, need) \
	wire_str_or(from, name, str_from(NULL, 0))
#define WIRE_READ_NAME(from, name, need) \
	wire_str_or(from, name, str_from(NULL, 0))
#define WIRE_READ_U64(from, name, need) \
	wire_u64_or(from, name, WIRE_ABSENT_##need)
#define WIRE_READ_I64(from, name, need) wire_i64_or(from, name, 0)
#define WIRE_READ_BOOL(from, name, need) wire_bool_or(from, name, false)
#define WIRE_READ_MAYBE(from, name, need) wire_get(from, name)
#define WIRE_READ_LIST(from, name, need) wire_get(from, name)
#define WIRE_READ_MAP(from, name, need) wire_get(from, name)
#define WIRE_READ_ANY(from, name, need) wire_get(from, name)

/* -- an agent's programs ---------------------------------------------------- */

/* What that of --scale-command is told (item.def). */
#define WIRE_SCALE(FIELD) \
	FIELD(target, STR, REQUIRED, "its key: REGION/NAMESPACE/KIND/NAME") \
	FIELD(desired, U64, REQUIRED, "how many replicas there are to be") \
	FIELD(previous, U64, OPTIONAL, "how many this agent asked for before") \
	FIELD(observed, U64, OPTIONAL, "how many there are, as far as it is known") \
	FIELD(ready, U64, OPTIONAL, "how many of these are ready") \
	FIELD(revision, U64, REQUIRED, "grows with each decision: an older one may be refused") \
	FIELD##_AS(timeline, "generation", U64, REQUIRED, \
	    "grows when a backup replaced the state; revisions are compared within one") \
	FIELD(token, U64, REQUIRED, "grows with each change of the agent that sets it") \
	FIELD(reason, STR, OPTIONAL, "of the decision, in one line") \
	FIELD(time, STR, REQUIRED, "now, as RFC 3339")

/* What that of --observe-command prints; it may say more. */
#define WIRE_COUNTED(FIELD) \
	FIELD(replicas, U64, REQUIRED, "how many there are") \
	FIELD(ready, U64, UNSAID, "how many of these are ready to work")
WIRE_STRUCT(wire_counted, WIRE_COUNTED)

/* -- messages as structs --------------------------------------------------- */

/* struct wire_hello and wire_hello_read(message.fields, &hello), and so of each
 * message and of the maps in their lists (item.def). */
#define MESSAGE(ident, name, channel, what) struct wire_##name {
#define ITEM(name, what) struct wire_##name {
#define FIELD WIRE_MEMBER
#define FIELD_AS WIRE_MEMBER_AS
#define END };
#include "api/wire/item.def"
#include "api/wire/message.def"
#undef MESSAGE
#undef ITEM
#undef FIELD
#undef FIELD_AS
#undef END

#define WIRE_READER(name) \
	static inline void \
	wire_##name##_read(struct value from, struct wire_##name *ret) \
	{
#define MESSAGE(ident, name, channel, what) WIRE_READER(name)
#define ITEM(name, what) WIRE_READER(name)
#define FIELD WIRE_READ
#define FIELD_AS WIRE_READ_AS
#define END }
#include "api/wire/item.def"
#include "api/wire/message.def"
#undef MESSAGE
#undef ITEM
#undef FIELD
#undef FIELD_AS
#undef END
#undef WIRE_READER

/* What such a map is written of, by members: WIRE_FIELDS(hello, .protocol = ...,
 * .program = ...) are its pairs of name and value, for wire_object,
 * wire_encode_fields and whoever hands them on, as long as the block lasts. */
#define MESSAGE(ident, name, channel, what) struct wire_##name##_values {
#define ITEM(name, what) struct wire_##name##_values {
#define FIELD(name, type, need, what) struct value name;
#define FIELD_AS(name, key, type, need, what) struct value name;
#define END };
#include "api/wire/item.def"
#include "api/wire/message.def"
#undef MESSAGE
#undef ITEM
#undef FIELD
#undef FIELD_AS
#undef END
#define MESSAGE(ident, name, channel, what) \
	extern const char *const wire_##name##_names[];
#define ITEM(name, what) extern const char *const wire_##name##_names[];
#define FIELD(name, type, need, what)
#define FIELD_AS(name, key, type, need, what)
#define END
#include "api/wire/item.def"
#include "api/wire/message.def"
#undef MESSAGE
#undef ITEM
#undef FIELD
#undef FIELD_AS
#undef END

#define WIRE_FIELDS(name, ...) WIRE_FIELDS_OF(wire_##name, __VA_ARGS__)
#define WIRE_FIELDS_OF(kind, ...) \
	wire_fields(kind##_names, &(const struct kind##_values){ __VA_ARGS__ }, \
	    (struct wire_field[WIRE_FIELDS_MAX + 1]){ { NULL, VALUE_UNDEF } })
/* `ret`, with these names, up to NULL, and a value for each. */
const struct wire_field *wire_fields(const char *const names[],
    const void *values, struct wire_field ret[WIRE_FIELDS_MAX + 1]);

/* -- backups -------------------------------------------------------------- */

/* What a backup says of itself, before its rows (backup.c). */
#define WIRE_BACKUP(FIELD) \
	FIELD(cluster, STR, REQUIRED, "id of the cluster, hexadecimal") \
	FIELD(was, LIST, OPTIONAL, "ids of clusters whose state it had before") \
	FIELD(program, STR, REQUIRED, "name and version") \
	FIELD##_AS(timeline, "generation", U64, REQUIRED, "of the state") \
	FIELD(revision, U64, REQUIRED, "of the state") \
	FIELD(time, I64, REQUIRED, "of its last change")
WIRE_STRUCT(wire_backup, WIRE_BACKUP)

/* Appends what stands before the rows; behind them comes the SHA-256 of all. */
void wire_backup_begin(const struct wire_backup *about, struct buf *out);
/* Reads a whole file; what it returns borrows from the file and the arena.
 * ERR_INVAL: it is damaged, or something else; ERR_VERSION. */
MUST_CHECK enum err wire_backup_open(struct arena *arena, struct str file,
    struct wire_backup *ret, struct str *ret_rows, struct diag *diag);
