/* Test client that sends an arbitrary agent protocol message to a controller,
 * authenticated with the certificate in PKI_DIR:
 *
 *   raw_agent_client PKI_DIR URL TYPE FIELDS        in a secure session
 *   raw_agent_client PKI_DIR URL plain TYPE FIELDS  without a session
 *
 * Prints the fields of the response as JSON and then its body, "refused: CODE"
 * for a rejection, or "timeout" if no response arrives within TIMEOUT_MS. */
#include <stdio.h>
#include <stdlib.h>

#include "net/net.h"
#include "api/wire/wire.h"

enum { TIMEOUT_MS = 8000 };

static struct client {
	uv_loop_t loop;
	struct arena *arena;
	struct bus *req;
	struct pki *pki;
	struct seal *seal;
	struct buf message;
	uint64_t number;
	bool plain;
} client;

static void
finish(const char *text)
{
	printf("%s\n", text);
	exit(0);
}

static void
on_timeout(void *data)
{
	UNUSED(data);
	finish("timeout");
}

static void
print_response(struct str bytes)
{
	struct wire_message response;
	struct buf json = { 0 };
	struct diag diag = { 0 };

	if (bytes.len == 0)
		finish("accepted");
	if (wire_decode(client.arena, bytes, WIRE_CHANNEL_AGENT, &response,
		&diag) != OK)
		finish(diag.text);
	value_to_json(response.fields, JSON_COMPACT, &json);
	printf("%s\n" STR_FMT, buf_cstr(&json), STR_ARG(response.body));
	exit(0);
}

static void
on_response(void *arg, struct str bytes)
{
	struct buf plain = { 0 };
	struct diag diag = { 0 };

	UNUSED(arg);
	if (seal_kind_of(bytes) == SEAL_REFUSAL)
		finish(arena_printf(client.arena, "refused: %d",
		    seal_why_of(bytes)));
	if (client.plain)
		print_response(bytes);
	if (seal_answered(client.seal, client.number, bytes, &plain, &diag) != OK)
		finish(diag.text);
	print_response(buf_str(&plain));
}

static void
on_welcome(void *arg, struct str bytes)
{
	struct seal_tuning tuning;
	struct buf sealed = { 0 };
	struct diag diag = { 0 };

	if (seal_kind_of(bytes) == SEAL_REFUSAL)
		on_response(arg, bytes);
	if (seal_welcomed(client.seal, client.pki, bytes, &tuning, &diag) != OK)
		finish(diag.text);
	client.number = seal_ask(client.seal, buf_str(&client.message), &sealed);
	MUST(bus_ask(client.req, buf_str(&sealed), on_response, NULL) == OK);
	buf_fini(&sealed);
}

static void
encode_message(const char *type, const char *fields)
{
	struct wire_message message = { .type = 0 };
	struct diag diag = { 0 };

	for (int i = 0; i < WIRE__COUNT; i++)
		if (strcmp(wire_type_name((enum wire_type)i), type) == 0)
			message.type = (enum wire_type)i;
	if (value_from_json(client.arena, str_from_c(fields), NULL, &message.fields,
	    &diag) != OK || wire_encode(&message, &client.message, &diag) != OK) {
		fprintf(stderr, "raw_agent_client: %s\n", diag.text);
		exit(2);
	}
}

int
main(int argc, char **argv)
{
	struct buf hello = { 0 };
	struct diag diag = { 0 };

	client.plain = argc == 6 && strcmp(argv[3], "plain") == 0;
	if (argc != 5 && !client.plain)
		return 2;
	client.arena = arena_new();
	encode_message(argv[argc - 2], argv[argc - 1]);
	MUST(uv_loop_init(&client.loop) == 0);
	if (pki_open(argv[1], &client.pki, &diag) != OK ||
	    bus_open(&client.loop, BUS_REQ, NULL, NULL, &client.req, &diag) != OK) {
		fprintf(stderr, "raw_agent_client: %s\n", diag.text);
		return 2;
	}
	bus_secure(client.req, client.pki);
	MUST(bus_dial(client.req, argv[2], &diag) == OK);
	if (client.plain) {
		MUST(bus_ask(client.req, buf_str(&client.message), on_response,
			 NULL) == OK);
	} else {
		client.seal = seal_new(client.pki, &hello);
		MUST(bus_ask(client.req, buf_str(&hello), on_welcome, NULL) == OK);
	}
	net_timer_start(net_timer_new(&client.loop, on_timeout, NULL),
	    TIMEOUT_MS, 0);
	return uv_run(&client.loop, UV_RUN_DEFAULT);
}
