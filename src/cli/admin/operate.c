/* The commands that ask a controller: cluster, bundle, target,
 * circuit, decisions, explain, agent. Most are a row of arguments and a way to
 * show the answer, so they stand in one file. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "opa/bundle/bundle.h"
#include "cli/admin/confirm.h"
#include "cli/client/client.h"
#include "cli/admin/explain.h"
#include "cli/client/key_match.h"
#include "cli/admin/operate.h"
#include "cli/rego/signing.h"
#include "rego/tool.h"
#include "api/row/row.h"

/* All options that these commands know; each takes those it needs. */
struct operate_options {
	struct client_options client;
	const char *region, *note;
	uint64_t version, limit;
	uint64_t if_revision; /* UINT64_MAX = not said */
	int64_t hold_ns; /* -1 = not said */
	bool no_activate, new_region;
	int64_t every_ns; /* of what is pulled */
	bool stop;
	struct signing_options signing; /* of what is pushed */
	struct careful_options careful;
};

#define AT(field) offsetof(struct operate_options, field)
#define OPTION_REGION \
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", \
	    "Select this region; * is the default for regions without their " \
	    "own bundle", NULL }
#define OPTION_NOTE \
	{ "note", 'n', OPTION_TEXT, AT(note), "TEXT", \
	    "Record a reason in the audit log", NULL }

#define OPTION_FOR \
	{ "for", 0, OPTION_DURATION, AT(hold_ns), "TIME", \
		"Expire the override after this duration, such as 30m or 1d " \
		"(at most 30d)", \
		NULL }, \
	{ \
		"until", 0, OPTION_UNTIL, AT(hold_ns), "TIME", \
		    "Expire the override at this time, such as 18:00 (UTC) or " \
		    "2026-01-31T18:00:00+01:00", \
		    NULL \
	}

#define OPTION_WITHIN \
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", \
	    "Limit to this region (default: all regions)", NULL }
#define OPTION_LIMIT \
	{ "limit", 'l', OPTION_NUMBER, AT(limit), "N", \
	    "Show at most N rows (default all)", NULL }

static const struct operate_options defaults = { .hold_ns = -1,
	.if_revision = UINT64_MAX, .careful = { .change = UINT64_MAX },
	.every_ns = 60 * NS_PER_S };

static const struct option client_table[] = { CLIENT_OPTIONS, { 0 } };
static const struct option read_table[] = { CLIENT_OPTIONS, CLIENT_OPTION_STALE,
	{ 0 } };
static const struct option list_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	OPTION_LIMIT, CLIENT_OPTION_STALE, { 0 } };
static const struct option within_table[] = { CLIENT_OPTIONS, OPTION_WITHIN,
	OPTION_LIMIT, CLIENT_OPTION_STALE, { 0 } };
static const struct option note_table[] = { CLIENT_OPTIONS,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };
static const struct option put_table[] = { CLIENT_OPTIONS,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	OPTION_NEW_REGION(AT(new_region)), { 0 } };
static const struct option role_table[] = { CLIENT_OPTIONS, OPTION_WITHIN,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };
static const struct option grant_table[] = { CLIENT_OPTIONS, OPTION_WITHIN,
	OPTION_NEW_REGION(AT(new_region)), OPTION_IF_REVISION(AT(if_revision)),
	OPTION_NOTE, { 0 } };
static const struct option key_table[] = { CLIENT_OPTIONS, OPTION_WITHIN,
	OPTION_NEW_REGION(AT(new_region)),
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	SIGNING_ALG(struct operate_options, signing), { 0 } };
static const struct option hold_table[] = { CLIENT_OPTIONS, OPTION_FOR,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };
static const struct option push_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	{ "no-activate", 0, OPTION_FLAG, AT(no_activate), NULL,
	    "Store the bundle as a new version without activating it", NULL },
	OPTION_NEW_REGION(AT(new_region)),
	CAREFUL_OPTIONS(struct operate_options, careful),
	SIGNING_ALG(struct operate_options, signing),
	SIGNING_VERIFY_OPTIONS(struct operate_options, signing), { 0 } };
static const struct option pull_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	OPTION_NEW_REGION(AT(new_region)),
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	{ "every", 'e', OPTION_DURATION, AT(every_ns), "TIME",
	    "Poll at this interval, such as 30s, 5m or 1h (default 1m)", NULL },
	{ "stop", 0, OPTION_FLAG, AT(stop), NULL,
	    "Stop polling and keep the active version", NULL }, { 0 } };
#define OPTION_VERSION \
	{ "version", 'v', OPTION_ORDINAL, AT(version), "N", \
	    "Select this bundle version", NULL }
static const struct option version_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, OPTION_VERSION,
	{ 0 } };
static const struct option activate_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, OPTION_VERSION,
	CAREFUL_OPTIONS(struct operate_options, careful), { 0 } };
static const struct option one_version_table[] = { CLIENT_OPTIONS,
	OPTION_REGION, OPTION_VERSION, CLIENT_OPTION_STALE, { 0 } };
/* The arguments that options give; `more` ends with { NULL }. */
static struct value
arguments(const struct call *call, const struct wire_field more[])
{
	const struct operate_options *options = call->options;
	struct wire_field fields[16] = {
		{ "region", wire_text_c(options->region) },
		{ "note", wire_text_c(options->note) },
		{ "version", options->version == 0 ? VALUE_UNDEF :
		    wire_u64(call->arena, options->version) },
		{ "if_revision", options->if_revision == UINT64_MAX ?
		    VALUE_UNDEF : wire_u64(call->arena,
		    options->if_revision) },
	};
	size_t n = 4;

	if (options->new_region)
		fields[n++] = (struct wire_field){ "new_region",
			value_bool(true) };
	for (; more->name != NULL && n + 1 < ARRAY_LEN(fields); more++)
		fields[n++] = *more;
	fields[n] = (struct wire_field){ NULL, VALUE_UNDEF };
	return wire_object(call->arena, fields);
}

#define NO_MORE ((const struct wire_field[]){ { NULL, VALUE_UNDEF } })

/* Of a command about an object that is there. What it ends for good it must name. */
static bool
takes_end(const struct command *command)
{
	return strncmp(command->arguments, "KEY", 3) == 0 &&
	    strstr(command->name, " put") == NULL &&
	    strstr(command->name, " delete") == NULL;
}

static enum exit_code
ask(const struct call *call, const char *cmd, const struct wire_field more[],
    struct value *ret)
{
	const struct operate_options *options = call->options;
	struct value args = arguments(call, more);
	enum exit_code code = EXIT_OK;
	const char *key = call->n_args == 0 ? "" : call->args[0];

	if (takes_end(call->command)) {
		code = keys_whole(&options->client, call->arena, call->args[0],
		    keys_list(call->command), &key);
		args = value_object_with(call->arena, args,
		    value_string_c("key"), value_string_c(key));
	}
	if (code == EXIT_OK)
		code = client_call(&options->client, call->arena, cmd, args,
		    STR(""), ret);
	/* What is refused of a whole key is not refused for that. */
	if (strncmp(call->command->arguments, "KEY", 3) == 0 &&
	    strstr(call->command->name, " put") == NULL &&
	    (code == EXIT_NOTFOUND ||
		(code == EXIT_REFUSED && !keys_is_whole(key))))
		keys_propose(&options->client, call->arena, call->args[0],
		    keys_list(call->command));
	return code;
}

static enum exit_code
ask_and_show(const struct call *call, const char *cmd,
    const struct wire_field more[])
{
	const struct operate_options *options = call->options;
	struct value result;
	enum exit_code code = ask(call, cmd, more, &result);

	if (code == EXIT_OK)
		show_value(&options->client, result);
	return code;
}

static enum exit_code
ask_and_list(const struct call *call, const char *cmd,
    const struct show_column columns[])
{
	const struct operate_options *options = call->options;
	struct client_rows rows;
	enum exit_code code = client_list(&options->client, call->arena, cmd,
	    arguments(call, NO_MORE), options->limit, &rows);

	if (code == EXIT_OK)
		show_rows(&options->client, rows.all, columns);
	return code;
}

/* -- cluster status ------------------------------------------------------------- */

#define ANSWER(FIELD) \
	FIELD(leader, U64, OPTIONAL, "its id; 0 = there is none") \
	FIELD(members, ANY, OPTIONAL, "what each of them says")
WIRE_STRUCT(answer, ANSWER)
#define MEMBER(FIELD) \
	FIELD(id, U64, REQUIRED, "") \
	FIELD(role, STR, REQUIRED, "or unreachable") \
	FIELD(applied, ANY, REQUIRED, "the newest entry") \
	FIELD(hash, ANY, OPTIONAL, "of its state") \
	FIELD(refused, ANY, OPTIONAL, "why it is") \
	FIELD(rejoins, BOOL, OPTIONAL, "it lost its disk") \
	FIELD(part, STR, OPTIONAL, "learner or spare; absent where it votes") \
	FIELD(behind, U64, OPTIONAL, "entries that it lacks") \
	FIELD(differs, U64, OPTIONAL, "since this entry; 0 = it does not")
WIRE_STRUCT(member, MEMBER)

void
operate_tell_no_leader(const struct client_options *options, uint64_t leader)
{
	if (!options->json && leader == 0)
		IGNORE_RESULT(client_complain(EXIT_OK, "there is no leader: nothing "
		    "is decided and nothing can be changed until more than "
		    "half of the members reach each other"));
}

/* Do two members say that they applied the same, and have something else? */
static bool
disagree(const struct member *a, const struct member *b)
{
	return value_defined(a->hash) && value_defined(b->hash) &&
	    value_eq(a->applied, b->applied) && !value_eq(a->hash, b->hash);
}

/* What is wrong with a member, in words; false where nothing is. */
static bool
member_verdict(struct value members, uint32_t i, struct buf *out)
{
	struct member member, other;

	member_read(members.items[i], &member);
	if (value_defined(member.refused))
		buf_printf(out, "member %" PRIu64 ": " STR_FMT "\n", member.id,
		    STR_ARG(value_str(member.refused)));
	else if (str_eq_c(member.role, "unreachable"))
		buf_printf(out, "member %" PRIu64 " is away\n", member.id);
	else if (member.rejoins)
		buf_printf(out, "member %" PRIu64 " begins anew, and does not "
		    "vote yet\n", member.id);
	else if (member.part.len != 0)
		buf_printf(out, "member %" PRIu64 " catches up, %" PRIu64
		    " entries behind, and does not vote yet\n", member.id,
		    member.behind);
	else if (member.differs != 0)
		buf_printf(out, "member %" PRIu64 " differs since entry %"
		    PRIu64 "\n", member.id, member.differs);
	for (uint32_t k = 0; out->len == 0 && k < i; k++) {
		member_read(members.items[k], &other);
		if (disagree(&member, &other))
			buf_printf(out, "member %" PRIu64 " differs from "
			    "member %" PRIu64 "\n", member.id, other.id);
	}
	return out->len != 0;
}

/* For people in words, for scripts as a status: all is well only where every
 * member is there, none is refused and their states agree. */
static enum exit_code
cluster_verdict(const struct call *call, const struct answer *answer)
{
	const struct operate_options *options = call->options;
	struct value members = answer->members;
	struct buf out = { 0 }, wrong = { 0 };
	size_t n_wrong = 0;

	for (uint32_t i = 0; i < members.len; i++) {
		buf_clear(&wrong);
		if (!member_verdict(members, i, &wrong))
			continue;
		buf_add_str(&out, buf_str(&wrong));
		n_wrong++;
	}
	buf_fini(&wrong);
	buf_printf(&out, "%zu of %u members%s\n", members.len - n_wrong,
	    (unsigned)members.len, n_wrong == 0 ? ", same state" : "");
	if (!options->client.json)
		command_print(&out);
	buf_fini(&out);
	if (answer->leader == 0)
		return EXIT_NOLEADER;
	return n_wrong == 0 ? EXIT_OK : EXIT_FAILED;
}

static enum exit_code
run_cluster_status(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "ID", "id", false },
		{ "ADDRESS", "address", false },
		{ "ROLE", "role", false },
		{ "PART", "part", false },
		{ "BEHIND", "behind", false },
		{ "TERM", "term", false },
		{ "APPLIED", "applied", false },
		{ "REVISION", "revision", false },
		{ "HASH", "hash", false },
		{ "CERTIFICATE_UNTIL", "certificate_until", false },
		{ "CONTACT_MS", "contact_ms", false },
		{ "REFUSED", "refused", false },
		{ NULL, NULL, false },
	};
	const struct operate_options *options = call->options;
	struct answer answer;
	struct value result;
	enum exit_code code = ask(call, "cluster status", NO_MORE, &result);

	if (code != EXIT_OK)
		return code;
	answer_read(result, &answer);
	if (options->client.json)
		show_value(&options->client, result);
	else
		show_rows(&options->client, answer.members, columns);
	operate_tell_no_leader(&options->client, answer.leader);
	return cluster_verdict(call, &answer);
}

/* -- bundles -------------------------------------------------------------------- */

/* The bundle's archive: the very bytes that the key was found to have signed. */
static MUST_CHECK enum err
read_pushed(const struct call *call, const char *path, struct buf *out,
    struct diag *diag)
{
	const struct operate_options *options = call->options;
	struct bundle_how how = { 0 };
	enum err e;

	e = signing_verifier(call->arena, &options->signing, &how.verifier,
	    diag);
	if (e == OK && how.verifier == NULL &&
	    (options->signing.alg != NULL || options->signing.scope != NULL ||
	    options->signing.verification_key_id != NULL ||
	    options->signing.exclude.n > 0))
		return err_set(diag, ERR_INVAL, "--verification-key is "
		    "missing: without it no signature is looked at");
	how.unverified = how.verifier == NULL;
	return e == OK ? bundle_pack_path(path, &how, out, diag) : e;
}

enum exit_code
operate_region(const struct call *call, const char **ret)
{
	const struct operate_options *options = call->options;

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (options->version != 0 || options->if_revision != UINT64_MAX)
		return command_usage(call->command, "--version and --if-revision "
		    "mean one cluster: --context NAME says which");
	*ret = options->region;
	return EXIT_OK;
}

enum { PUSH_TIMEOUT_S = 60 }; /* of which its tests may have a third */

static enum exit_code
run_bundle_push(const struct call *call)
{
	const struct operate_options *options = call->options;
	struct client_options client = options->client;
	const char *path = call->args[0];
	struct buf archive = { 0 };
	struct diag diag = { 0 };
	enum exit_code code = EXIT_OK;

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (client.timeout_ns == 0)
		client.timeout_ns = PUSH_TIMEOUT_S * NS_PER_S;
	if (read_pushed(call, path, &archive, &diag) != OK) {
		buf_fini(&archive);
		return client_complain_diag(EXIT_REFUSED, &diag);
	}
	if (!options->no_activate)
		code = careful_names(&options->careful, &client, call->arena,
		    options->region, buf_str(&archive));
	if (code == EXIT_OK)
		code = careful_call(&options->careful, &client, call->arena,
		    "bundle push",
		    arguments(call,
			(struct wire_field[]){
			    { "activate", value_bool(!options->no_activate) },
			    { "from", value_string_c(path) },
			    { NULL, VALUE_UNDEF } }),
		    buf_str(&archive));
	buf_fini(&archive);
	return code;
}

/* Without a URL it says what is pulled. */
static enum exit_code
run_bundle_pull(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "URL", "pull.url", false },
		{ "REVISION", "revision", false },
		{ "SHA256", "sha256", false },
		{ "BY", "pull.by", false },
		{ "TIME", "pull.time", true },
		{ "ERROR", "error.text", false },
		{ "NOTE", "pull.note", false },
		{ NULL, NULL, false },
	};
	const struct operate_options *options = call->options;

	if (call->n_args == 0 && !options->stop)
		return ask_and_list(call, "bundle pull list", columns);
	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (call->n_args != 0 && options->stop)
		return command_usage(call->command, "--stop takes no URL");
	if (options->stop)
		return ask_and_show(call, "bundle pull stop", NO_MORE);
	return ask_and_show(call, "bundle pull", (struct wire_field[]){
	    { "url", value_string_c(call->args[0]) },
	    { "every_ns", value_int(options->every_ns) },
	    { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_bundle_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "VERSION", "version", false },
		{ "ACTIVE", "active", false },
		{ "REVISION", "activation", false },
		{ "SHA256", "sha256", false },
		{ "SIZE", "size", false },
		{ "BY", "by", false },
		{ "TIME", "time", true },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "bundle list", columns);
}

static enum exit_code
run_bundle_of_region(const struct call *call, const char *cmd)
{
	const struct operate_options *options = call->options;

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	return ask_and_show(call, cmd, NO_MORE);
}

static enum exit_code
run_bundle_show(const struct call *call)
{
	return run_bundle_of_region(call, "bundle show");
}

static enum exit_code
run_bundle_activate(const struct call *call)
{
	const struct operate_options *options = call->options;

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (options->version == 0)
		return command_usage(call->command, "--version is missing");
	return careful_call(&options->careful, &options->client, call->arena,
	    "bundle activate", arguments(call, NO_MORE), STR(""));
}

static enum exit_code
run_bundle_rollback(const struct call *call)
{
	return run_bundle_of_region(call, "bundle rollback");
}

static enum exit_code
run_bundle_delete(const struct call *call)
{
	return run_bundle_of_region(call, "bundle delete");
}

/* -- regions ---------------------------------------------------------------------- */

static enum exit_code
run_region_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "REVISION", "revision", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "region list", columns);
}

static enum exit_code
run_region_delete(const struct call *call)
{
	return ask_and_show(call, "region delete", (struct wire_field[]){
	    { "region", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } });
}

/* -- targets and circuits --------------------------------------------------------- */

enum { SPEC_BYTES_MAX = 1 << 20 };

/* KEY FILE: the specification from a YAML or JSON file, or standard input. */
static enum exit_code
put_object(const struct call *call, const char *cmd)
{
	const char *file = call->args[1];
	struct value spec = VALUE_UNDEF;
	struct str text;
	struct diag diag = { 0 };
	enum exit_code code = client_read(call->arena, file, SPEC_BYTES_MAX,
	    &text);
	enum err e;

	if (code != EXIT_OK)
		return code;
	e = yaml_to_value(call->arena, text, file, &spec, &diag);
	if (e == OK && spec.tag != VALUE_OBJECT)
		e = err_at(&diag, ERR_INVAL, strcmp(file, "-") == 0 ?
		    "standard input" : file, 0, 0, value_defined(spec) &&
		    spec.tag != VALUE_NULL ? "fields with values are needed, "
		    "such as min: 1" : "there is nothing in it");
	if (e != OK)
		return client_complain_diag(EXIT_REFUSED, &diag);
	return ask_and_show(call, cmd, (struct wire_field[]){
	    { "key", value_string_c(call->args[0]) },
	    { "spec", spec },
	    { NULL, VALUE_UNDEF } });
}

static enum exit_code
of_key(const struct call *call, const char *cmd)
{
	return ask_and_show(call, cmd, (struct wire_field[]){
	    { "key", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_target_put(const struct call *call)
{
	return put_object(call, "target put");
}

static enum exit_code
run_target_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "TARGET", "key", false },
		{ "DESIRED", "desired", false },
		{ "OBSERVED", "status.observed", false },
		{ "MIN", "spec.min", false },
		{ "MAX", "spec.max", false },
		{ "HELD", "pin.kind", false },
		{ "REVISION", "revision", false },
		{ "REASON", "reason", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "target list", columns);
}

static enum exit_code
run_target_show(const struct call *call)
{
	return of_key(call, "target show");
}

static enum exit_code
run_target_delete(const struct call *call)
{
	return of_key(call, "target delete");
}

static struct value
hold_time(const struct call *call)
{
	const struct operate_options *options = call->options;

	return options->hold_ns < 0 ? VALUE_UNDEF : value_int(options->hold_ns);
}

static enum exit_code
run_target_pause(const struct call *call)
{
	return ask_and_show(call, "target pause", (struct wire_field[]){
	    { "key", value_string_c(call->args[0]) },
	    { "for_ns", hold_time(call) }, { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_target_set(const struct call *call)
{
	const char *text = call->args[1];
	char *end;
	unsigned long long n = strtoull(text, &end, 10);

	if (*text < '0' || *text > '9' || *end != '\0' || n > INT32_MAX)
		return command_usage(call->command,
		    "%s is no number of replicas", text);
	return ask_and_show(call, "target set", (struct wire_field[]){
	    { "key", value_string_c(call->args[0]) },
	    { "replicas", value_int((int64_t)n) },
	    { "for_ns", hold_time(call) }, { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_target_resume(const struct call *call)
{
	return of_key(call, "target resume");
}

static enum exit_code
run_circuit_put(const struct call *call)
{
	return put_object(call, "circuit put");
}

static enum exit_code
run_circuit_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "CIRCUIT", "key", false },
		{ "STATE", "state", false },
		{ "SHARE%", "share", false },
		{ "MACHINE", "machine", false },
		{ "MODE", "mode", false },
		{ "SINCE", "since", true },
		{ "OPENS", "opens", false },
		{ "REVISION", "revision", false },
		/* The reason may be an old one: `explain` says why now. */
		{ "DECIDED", "decided.time", true },
		{ "REASON", "reason", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "circuit list", columns);
}

static enum exit_code
run_circuit_show(const struct call *call)
{
	return of_key(call, "circuit show");
}

static enum exit_code
run_circuit_delete(const struct call *call)
{
	return of_key(call, "circuit delete");
}

static enum exit_code
run_circuit_force(const struct call *call)
{
	return ask_and_show(call, "circuit force", (struct wire_field[]){
	    { "key", value_string_c(call->args[0]) },
	    { "state", value_string_c(call->args[1]) },
	    { "for_ns", hold_time(call) },
	    { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_circuit_release(const struct call *call)
{
	return of_key(call, "circuit release");
}

/* -- why ------------------------------------------------------------------------- */

static enum exit_code
explain(const struct call *call)
{
	const struct operate_options *options = call->options;
	struct value result;
	struct buf out = { 0 };
	enum exit_code code = ask(call, "explain", (struct wire_field[]){
	    { "key", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } }, &result);

	if (code != EXIT_OK)
		return code;
	if (options->client.json) {
		show_value(&options->client, result);
		return EXIT_OK;
	}
	explain_write(result, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

static enum exit_code
run_role_grant(const struct call *call)
{
	return ask_and_show(call, "role grant", (struct wire_field[]){
	    { "who", value_string_c(call->args[0]) },
	    { "role", value_string_c(call->args[1]) },
	    { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_role_revoke(const struct call *call)
{
	return ask_and_show(call, "role revoke", (struct wire_field[]){
	    { "who", value_string_c(call->args[0]) }, { NULL, VALUE_UNDEF } });
}

enum { PEM_BYTES_MAX = 8 << 10 };

static enum exit_code
run_key_put(const struct call *call)
{
	const struct operate_options *options = call->options;
	struct str pem;
	enum exit_code code = client_read(call->arena, call->args[1],
	    PEM_BYTES_MAX, &pem);

	if (code != EXIT_OK)
		return code;
	return ask_and_show(call, "key put", (struct wire_field[]){
	    { "name", value_string_c(call->args[0]) },
	    { "alg", value_string_c(signing_alg(&options->signing)) },
	    { "pem", value_string(pem) }, { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_key_delete(const struct call *call)
{
	return ask_and_show(call, "key delete", (struct wire_field[]){
	    { "name", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_key_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "KEY", "name", false },
		{ "REGION", "region", false },
		{ "ALG", "alg", false },
		{ "REVISION", "revision", false },
		{ "BY", "by", false },
		{ "TIME", "time", true },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "key list", columns);
}

static enum exit_code
run_role_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "WHO", "who", false },
		{ "REGION", "region", false },
		{ "ROLE", "role", false },
		{ "REVISION", "revision", false },
		{ "BY", "by", false },
		{ "TIME", "time", true },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "role list", columns);
}

static enum exit_code
run_agent_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "AGENT", "agent", false },
		{ "REGION", "region", false },
		{ "PROGRAM", "program", false },
		{ "REVISION", "revision", false },
		{ "HAS", "heard.revision", false },
		{ "LEASES", "leases", false },
		{ "SILENT_MS", "heard.silent_ms", false },
		{ "TWIN", "heard.twin", false },
		{ "REFUSED", "heard.refused", false },
		{ "HOOKS_FAILED", "heard.hooks_failed", false },
		{ "CLOCK_S", "heard.skew_s", false },
		{ NULL, NULL, false },
	};

	return ask_and_list(call, "agent list", columns);
}

static enum exit_code
run_agent_delete(const struct call *call)
{
	return ask_and_show(call, "agent delete", (struct wire_field[]){
	    { "agent", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } });
}

/* -- the commands --------------------------------------------------------------------- */

#define OPERATE(ident, words, arguments_, n, summary_, table) \
	EXPLAINED(ident, words, arguments_, n, summary_, table, NULL)
#define EXPLAINED(ident, words, arguments_, n, summary_, table, about_) \
	const struct command command_##ident = { \
		.name = words, \
		.arguments = arguments_, \
		.args_min = n, \
		.args_max = n, \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct operate_options), \
		.run = run_##ident, \
	}

#define run_explain_target explain
#define run_explain_circuit explain

OPERATE(cluster_status, "cluster status", "", 0,
    "Show each member's role, term, applied index and state hash", client_table);
EXPLAINED(bundle_push, "bundle push", "DIR|FILE.tar.gz", 1,
    "Validate, store and activate a bundle", push_table,
    CAREFUL_ABOUT
    "\n\nThe controller also runs the bundle's tests, so the default timeout "
    "is 1m.");
const struct command command_bundle_pull = {
	.name = "bundle pull",
	.arguments = "[URL]",
	.args_max = 1,
	.summary = "Poll a URL for a region's bundle",
	.about = "The leader polls the URL, then validates, stores and "
	    "activates each new bundle as bundle push does. If a bundle "
	    "cannot be fetched or is rejected, the active version is kept. "
	    "Without a URL, the command lists the configured sources and "
	    "their last errors. A version that an operator pushes, activates "
	    "or rolls back to stays active until the URL serves a new "
	    "bundle. Bearer tokens for the server come from the controller's "
	    "pull-tokens setting.",
	.options = pull_table,
	.defaults = &defaults,
	.options_size = sizeof(struct operate_options),
	.run = run_bundle_pull,
};
OPERATE(bundle_list, "bundle list", "", 0, "List bundle versions", list_table);
OPERATE(bundle_show, "bundle show", "", 0,
    "Show the active bundle version, or the one given by --version",
    one_version_table);
EXPLAINED(bundle_activate, "bundle activate", "", 0, "Activate a stored bundle "
    "version",
    activate_table, CAREFUL_ABOUT);
OPERATE(bundle_rollback, "bundle rollback", "", 0,
    "Roll back to the previously active bundle version", version_table);
OPERATE(bundle_delete, "bundle delete", "", 0,
    "Delete one bundle version, or all versions of a region", version_table);
OPERATE(region_list, "region list", "", 0, "List regions", read_table);
OPERATE(region_delete, "region delete", "REGION", 1,
    "Delete an empty region", note_table);
OPERATE(target_put, "target put", "KEY FILE", 2,
    "Create or replace a target (REGION/NAMESPACE/KIND/NAME) from YAML or JSON",
    put_table);
OPERATE(target_list, "target list", "", 0, "List targets", list_table);
OPERATE(target_show, "target show", "KEY", 1, "Show a target", read_table);
OPERATE(target_delete, "target delete", "KEY", 1, "Delete a target",
    note_table);
OPERATE(target_pause, "target pause", "KEY", 1,
    "Override a target to keep its current replica count", hold_table);
OPERATE(target_set, "target set", "KEY N", 2,
    "Override a target to run N replicas", hold_table);
OPERATE(target_resume, "target resume", "KEY", 1,
    "Remove a target's override and resume autoscaling", note_table);
OPERATE(circuit_put, "circuit put", "KEY FILE", 2,
    "Create or replace a circuit (REGION/NAMESPACE/circuit/NAME) from YAML or JSON",
    put_table);
OPERATE(circuit_list, "circuit list", "", 0, "List circuits", list_table);
OPERATE(circuit_show, "circuit show", "KEY", 1, "Show a circuit", read_table);
OPERATE(circuit_delete, "circuit delete", "KEY", 1, "Delete a circuit",
    note_table);
OPERATE(circuit_force, "circuit force", "KEY open|closed", 2,
    "Override a circuit to be open or closed", hold_table);
OPERATE(circuit_release, "circuit release", "KEY", 1,
    "Remove a circuit's override", note_table);
OPERATE(explain_target, "explain target", "KEY", 1,
    "Explain a target's replica count: input, rules and guards", read_table);
OPERATE(explain_circuit, "explain circuit", "KEY", 1,
    "Explain why a circuit is open or closed", read_table);
EXPLAINED(role_grant, "role grant", "USER ROLE", 2,
    "Grant an RBAC role in one region or in all regions", grant_table,
    "USER is the name in a client certificate (ann for operator/ann), or "
    "NAME@MEMBER for a local user on a controller's host (bob@1). ROLE is "
    "viewer, operator, author or admin. A viewer has read access. An "
    "operator can also override targets and circuits and roll back bundles. "
    "An author can also change bundles, data documents, targets and "
    "circuits. An admin can also grant roles. Root and the controller's own "
    "user always have full access through the admin socket. In each region, "
    "the higher of the regional and the global role applies.");
OPERATE(role_revoke, "role revoke", "USER", 1,
    "Revoke an RBAC role in one region or in all regions", role_table);
OPERATE(role_list, "role list", "", 0, "List RBAC role bindings", within_table);
EXPLAINED(key_put, "key put", "NAME FILE", 2,
    "Add a public key and require signed bundles", key_table,
    "FILE is a public key in PEM format. If a region has any regional or "
    "global signing key, controllers accept only bundles that are signed by "
    "one of those keys. Archives can be signed (regent build --signing-key); "
    "directories cannot. Versions that are already stored are kept and can "
    "still be activated.");
OPERATE(key_delete, "key delete", "NAME", 1, "Remove a bundle signing key",
    role_table);
OPERATE(key_list, "key list", "", 0, "List bundle signing keys",
    within_table);
OPERATE(agent_list, "agent list", "", 0, "List agents", list_table);
OPERATE(agent_delete, "agent delete", "AGENT", 1,
    "Unregister an agent; a running agent registers again", note_table);
