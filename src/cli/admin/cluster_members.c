/* regent cluster member add|remove, transfer-leader, recover and raise-format: Raft membership
 * changes, leadership transfer, recovery from quorum loss, and the last step of an upgrade. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/admin/confirm.h"

struct members_options {
	struct client_options client;
	const char *note;
	bool yes;
};

static const struct option change_table[] = { CLIENT_OPTIONS,
	{ "note", 0, OPTION_TEXT, offsetof(struct members_options, note), "TEXT",
	    "Record a reason in the audit log", NULL },
	{ 0 } };
static const struct option raise_table[] = { CLIENT_OPTIONS,
	{ "note", 0, OPTION_TEXT, offsetof(struct members_options, note), "TEXT",
	    "Record a reason in the audit log", NULL },
	{ "yes", 'y', OPTION_FLAG, offsetof(struct members_options, yes), NULL,
	    "Do not prompt for confirmation", NULL },
	{ 0 } };
static const struct option plain_table[] = { CLIENT_OPTIONS, { 0 } };

static enum exit_code
send_request(const struct call *call, const char *cmd, const char *text, const char *address)
{
	const struct members_options *options = call->options;
	struct value id = VALUE_UNDEF, result;
	enum exit_code code;
	char *end;

	if (text != NULL) {
		long long n = strtoll(text, &end, 10);

		if (*text < '0' || *text > '9' || *end != '\0' || n == 0)
			return command_usage(call->command,
			    "invalid member ID %s: expected a positive integer (see regent cluster "
			    "status)",
			    text);
		id = value_int(n);
	}
	code = client_call(&options->client, call->arena, cmd,
	    OBJECT(call->arena, { "member", id }, { "address", wire_text_c(address) },
		{ "note", wire_text_c(options->note) }),
	    str_from("", 0), &result);
	if (code == EXIT_OK)
		show_value(&options->client, result);
	return code;
}

static enum exit_code
run_add(const struct call *call)
{
	return send_request(call, "cluster add", call->args[0], call->args[1]);
}

static enum exit_code
run_remove(const struct call *call)
{
	return send_request(call, "cluster remove", call->args[0], NULL);
}

static enum exit_code
run_recover(const struct call *call)
{
	return send_request(call, "cluster recover", NULL, NULL);
}

static enum exit_code
run_transfer_leader(const struct call *call)
{
	return send_request(call, "cluster transfer-leader",
	    call->n_args == 0 ? NULL : call->args[0], NULL);
}

static enum exit_code
run_raise_format(const struct call *call)
{
	const struct members_options *options = call->options;

	if (!options->yes && isatty(STDIN_FILENO) &&
	    !confirm_prompt("Afterward, a return to the previous version needs a backup from "
			    "before this step.\nTo take one, run regent cluster backup first. "
			    "Raise the format?"))
		return client_error(EXIT_REFUSED, "aborted; nothing was changed");
	return send_request(call, "cluster raise-format", NULL, NULL);
}

#define MEMBERS(ident, words, arguments_, min, max, run_, table, summary_, about_) \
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

MEMBERS(cluster_member_add, "cluster member add", "ID HOST:PORT", 2, 2, run_add, change_table,
    "Add a member to the cluster",
    "On the new host, run the install.sh of regent cluster bootstrap with the argument join, or "
    "run regentd join once and start regentd. Run this command before or after that. The member "
    "joins as a learner and becomes a voter automatically when it has caught up; regent cluster "
    "status shows its progress. The ID of a removed member can be reused with a new "
    "certificate.");
MEMBERS(cluster_member_remove, "cluster member remove", "ID", 1, 1, run_remove, change_table,
    "Remove a member from the cluster",
    "The request is rejected if the remaining members would not form a quorum. A leader transfers "
    "leadership first. The removed member shuts down and refuses to start again. Its existing "
    "certificates are revoked, so a member that is down cannot reconnect.");
MEMBERS(cluster_transfer_leader, "cluster transfer-leader", "[ID]", 0, 1, run_transfer_leader,
    plain_table, "Transfer leadership to another member",
    "Without an ID, the leader chooses the best candidate. A controller also transfers leadership "
    "automatically when it shuts down.");
MEMBERS(cluster_raise_format, "cluster raise-format", "", 0, 0, run_raise_format, raise_table,
    "Finish an upgrade by enabling what the new version adds",
    "Until you run this command, an upgraded cluster refuses the fields, settings and commands "
    "that the previous version does not know, and you can return to that version. Afterward, "
    "returning needs a backup that was taken before. The request is rejected unless every "
    "controller is up and runs the new version. See regent help upgrades.");
MEMBERS(cluster_recover, "cluster recover", "", 0, 0, run_recover, plain_table,
    "Recover from permanent quorum loss with a single member",
    "Use this command only if a majority of the members is permanently lost. Run it against a "
    "surviving member, preferably the one with the highest applied index. That member restarts as "
    "the leader of a single-voter cluster, and its state becomes the cluster state. Entries that "
    "only the lost members had are discarded. Members that return resynchronize from it and become "
    "voters again. The request is rejected while another member is reachable.");
