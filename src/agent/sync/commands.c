/* Admin commands over the agent channel. They have their own connection to the followed
 * controller, so that they cannot delay leases or a catch-up. */
#include "agent/sync/internal.h"

struct command_slot {
	agent_command_fn *fn; /* NULL if the slot is free. */
	void *arg;
};

struct command_client {
	struct sp_client *client;
	struct command_slot slots[SP_REQUESTS_MAX];
};

static void
on_response(void *arg, struct str bytes)
{
	struct command_slot *slot = arg, call = *slot;
	struct arena *arena = arena_new();
	struct wire_command_result response; /* A refusal, `acked`, has the same fields. */
	struct wire_message message;
	struct diag diag = { 0 };
	enum err e = wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag);

	slot->fn = NULL;
	wire_command_result_read(e == OK ? message.fields : VALUE_UNDEF, &response);
	e = response.code.len == 0 ?
	    ERR_IO :
	    err_from_name(arena_strndup(arena, response.code.p, response.code.len));
	call.fn(call.arg, e,
	    response.text.len == 0 ? err_text(e) :
				     arena_strndup(arena, response.text.p, response.text.len),
	    response.result);
	arena_free(arena);
}

static enum err
encode(struct agent_sync *sync, const char *cmd, struct value args, struct str body,
    struct buf *out, struct diag *diag)
{
	char client[2 * sizeof(sync->runtime->epoch) + 1];

	hex_encode(&sync->runtime->epoch, sizeof(sync->runtime->epoch), client);
	return wire_encode_fields(WIRE_COMMAND,
	    WIRE_FIELDS(command, .agent = value_string_c(sync->runtime->config->id),
		.region = value_string_c(sync->runtime->config->region), .cmd = value_string_c(cmd),
		.args = args, .client = value_string_c(client),
		.seq = value_int(++sync->command_seq)),
	    body, out, diag);
}

enum err
agent_sync_command(struct agent_sync *sync, const char *cmd, struct value args, struct str body,
    agent_command_fn *fn, void *arg, struct diag *diag)
{
	struct command_slot *slot = NULL;
	struct buf bytes = { 0 };
	enum err e;

	if (sync->commands == NULL) {
		sync->commands = mem_zalloc(sizeof(*sync->commands));
		sync->commands->client = sp_requester_new(sync->runtime->loop, sync->runtime->pki,
		    SP_RPC);
		commands_dial(sync, sync->followed);
	}
	for (size_t i = 0; i < SP_REQUESTS_MAX; i++)
		if (sync->commands->slots[i].fn == NULL)
			slot = &sync->commands->slots[i];
	e = encode(sync, cmd, args, body, &bytes, diag);
	if (e == OK && slot != NULL &&
	    sp_client_request(sync->commands->client, buf_str(&bytes), on_response, slot) == OK)
		*slot = (struct command_slot){ fn, arg };
	else if (e == OK)
		e = err_set(diag, ERR_BUSY, "%d commands are pending", SP_REQUESTS_MAX);
	buf_fini(&bytes);
	return e;
}

void
commands_dial(struct agent_sync *sync, const char *address)
{
	sync->followed = address;
	if (sync->commands != NULL)
		sp_client_dial(sync->commands->client, address);
}

void
agent_sync_cancel_commands(struct agent_sync *sync)
{
	if (sync->commands != NULL)
		sp_client_close(sync->commands->client);
	mem_free(sync->commands);
	sync->commands = NULL;
}
