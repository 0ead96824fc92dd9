/* Says to a controller what no agent would say, with a certificate of its own:
 *
 *	stranger FOLDER URL TYPE FIELDS	asks in a session, as agents do
 *	stranger FOLDER URL plain TYPE FIELDS	asks without one
 *
 * Prints the answer's fields as JSON and then its body, or "refused: WHY". No
 * answer within some seconds is "silence". */
#include <stdio.h>
#include <stdlib.h>

#include "net/net.h"
#include "api/wire/wire.h"

enum { PATIENCE_MS = 8000 };

static struct stranger {
	uv_loop_t loop;
	struct arena *arena;
	struct bus *req;
	struct pki *pki;
	struct seal *seal;
	struct buf message;
	uint64_t number;
	bool plain;
} s;

static void
end(const char *said)
{
	printf("%s\n", said);
	exit(0);
}

static void
give_up(void *data)
{
	UNUSED(data);
	end("silence");
}

static void
answered(struct str bytes)
{
	struct wire_message answer;
	struct buf json = { 0 };
	struct diag diag = { 0 };

	if (bytes.len == 0)
		end("taken");
	if (wire_decode(s.arena, bytes, WIRE_CHANNEL_AGENT, &answer, &diag) !=
	    OK)
		end(diag.text);
	value_to_json(answer.fields, JSON_COMPACT, &json);
	printf("%s\n" STR_FMT, buf_cstr(&json), STR_ARG(answer.body));
	exit(0);
}

static void
on_answer(void *arg, struct str bytes)
{
	struct buf plain = { 0 };
	struct diag diag = { 0 };

	UNUSED(arg);
	if (seal_kind_of(bytes) == SEAL_REFUSAL)
		end(arena_printf(s.arena, "refused: %d", seal_why_of(bytes)));
	if (s.plain)
		answered(bytes);
	if (seal_answered(s.seal, s.number, bytes, &plain, &diag) != OK)
		end(diag.text);
	answered(buf_str(&plain));
}

static void
on_welcome(void *arg, struct str bytes)
{
	struct seal_tuning tuning;
	struct buf sealed = { 0 };
	struct diag diag = { 0 };

	if (seal_kind_of(bytes) == SEAL_REFUSAL)
		on_answer(arg, bytes);
	if (seal_welcomed(s.seal, s.pki, bytes, &tuning, &diag) != OK)
		end(diag.text);
	s.number = seal_ask(s.seal, buf_str(&s.message), &sealed);
	MUST(bus_ask(s.req, buf_str(&sealed), on_answer, NULL) == OK);
	buf_fini(&sealed);
}

static void
make_message(const char *type, const char *fields)
{
	struct wire_message message = { .type = 0 };
	struct diag diag = { 0 };

	for (int i = 0; i < WIRE__COUNT; i++)
		if (strcmp(wire_type_name((enum wire_type)i), type) == 0)
			message.type = (enum wire_type)i;
	if (value_from_json(s.arena, str_from_c(fields), NULL, &message.fields,
	    &diag) != OK || wire_encode(&message, &s.message, &diag) != OK) {
		fprintf(stderr, "stranger: %s\n", diag.text);
		exit(2);
	}
}

int
main(int argc, char **argv)
{
	struct buf hello = { 0 };
	struct diag diag = { 0 };

	s.plain = argc == 6 && strcmp(argv[3], "plain") == 0;
	if (argc != 5 && !s.plain)
		return 2;
	s.arena = arena_new();
	make_message(argv[argc - 2], argv[argc - 1]);
	MUST(uv_loop_init(&s.loop) == 0);
	if (pki_open(argv[1], &s.pki, &diag) != OK ||
	    bus_open(&s.loop, BUS_REQ, NULL, NULL, &s.req, &diag) != OK) {
		fprintf(stderr, "stranger: %s\n", diag.text);
		return 2;
	}
	bus_secure(s.req, s.pki);
	MUST(bus_dial(s.req, argv[2], &diag) == OK);
	if (s.plain) {
		MUST(bus_ask(s.req, buf_str(&s.message), on_answer, NULL) ==
		    OK);
	} else {
		s.seal = seal_new(s.pki, &hello);
		MUST(bus_ask(s.req, buf_str(&hello), on_welcome, NULL) == OK);
	}
	net_timer_start(net_timer_new(&s.loop, give_up, NULL), PATIENCE_MS, 0);
	return uv_run(&s.loop, UV_RUN_DEFAULT);
}
