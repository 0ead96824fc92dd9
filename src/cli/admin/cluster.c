/* regent cluster add, remove, transfer, recover: who the members are, and who of
 * them leads. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/client/client.h"

struct members_options {
	struct client_options client;
	const char *note;
};

static const struct option asks_table[] = { CLIENT_OPTIONS,
	{ "note", 'n', OPTION_TEXT, offsetof(struct members_options, note),
	    "TEXT", "why, for those who read the history", NULL },
	{ 0 } };
static const struct option plain_table[] = { CLIENT_OPTIONS, { 0 } };

static enum exit_code
ask(const struct call *call, const char *text, const char *address)
{
	const struct members_options *options = call->options;
	struct value id = VALUE_UNDEF, result;
	enum exit_code code;
	char *end;

	if (text != NULL) {
		long long n = strtoll(text, &end, 10);

		if (*text < '0' || *text > '9' || *end != '\0' || n == 0)
			return command_usage(call->command, "%s is no member's "
			    "id: a number above 0, as regent cluster status "
			    "shows it", text);
		id = value_int(n);
	}
	code = client_call(&options->client, call->arena, call->command->name,
	    wire_object(call->arena, (struct wire_field[]){
		{ "member", id },
		{ "address", wire_text_c(address) },
		{ "note", wire_text_c(options->note) },
		{ NULL, VALUE_UNDEF } }), str_from("", 0), &result);
	if (code == EXIT_OK)
		show_value(&options->client, result);
	return code;
}

static enum exit_code
run_add(const struct call *call)
{
	return ask(call, call->args[0], call->args[1]);
}

static enum exit_code
run_one(const struct call *call)
{
	return ask(call, call->n_args == 0 ? NULL : call->args[0], NULL);
}

#define MEMBERS(ident, words, arguments_, min, max, run_, table, summary_, \
    about_) \
	const struct command command_##ident = { \
		.name = words, \
		.arguments = arguments_, \
		.args_min = min, \
		.args_max = max, \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.options_size = sizeof(struct members_options), \
		.run = run_, \
	}

MEMBERS(cluster_add, "cluster add", "ID HOST:PORT", 2, 2, run_add, asks_table,
    "lets a member in",
    "On its machine, regentd join makes the member's directory, once, and then it "
    "is started as any other. Before or after that, this command lets it in. It "
    "learns everything, which regent cluster status shows, and votes from then "
    "on by itself. An id may be used again once its member was removed.");
MEMBERS(cluster_remove, "cluster remove", "ID", 1, 1, run_one, asks_table,
    "removes a member",
    "Refused where too few of those that are left would be there. A leader hands "
    "over first. The member hears of it, ends, and does not start again; one "
    "that is away does so when it comes back.");
MEMBERS(cluster_transfer, "cluster transfer", "[ID]", 0, 1, run_one,
    plain_table, "has another member lead",
    "Without an ID the one that can take over best. A controller that is stopped "
    "does this by itself.");
MEMBERS(cluster_recover, "cluster recover", "", 0, 0, run_one, plain_table,
    "has this member go on alone, where most others are lost for good",
    "For the day when more than half of the members are lost and do not come back. "
    "Asked of a member that is left, best of the one that applied most, it makes "
    "what that one has the state of the cluster: it starts again, and leads "
    "alone. What only the lost ones had is gone. Others that come back begin anew "
    "from it, and vote again. Refused while another member is heard.");
