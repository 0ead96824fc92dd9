/* regent cluster audit verify: verifies the hash chain of the stored audit log or of an
 * export. */
#include <stdlib.h>

#include "cli/client/client.h"
#include "storage/state/state.h"

enum { EXPORT_BYTES_MAX = 512 << 20 };

struct verify_options {
	struct client_options client;
	const char *anchor;
};

static const struct option verify_table[] = { CLIENT_OPTIONS, CLIENT_OPTION_STALE,
	{ "anchor", 0, OPTION_TEXT, offsetof(struct verify_options, anchor), "HASH",
	    "Require a record with this hash, from an earlier run or from a controller's log",
	    NULL },
	{ 0 } };

#define SUMMARY(FIELD) \
	FIELD(records, U64, OPTIONAL, "number of records") \
	FIELD(first, U64, NO_DEFAULT, "number of the oldest record") \
	FIELD(last, U64, OPTIONAL, "number of the newest record") \
	FIELD(hash, STR, OPTIONAL, "hash of the newest record") \
	FIELD(error, STR, OPTIONAL, "why the chain is broken")
WIRE_STRUCT(summary, SUMMARY)

#define NUMBERED(FIELD) FIELD(number, U64, OPTIONAL, "number of the record")
WIRE_STRUCT(numbered, NUMBERED)

static int
by_number(const void *left, const void *right)
{
	struct numbered a, b;

	numbered_read(*(const struct value *)left, &a);
	numbered_read(*(const struct value *)right, &b);
	return (a.number > b.number) - (a.number < b.number);
}

/* Parses lines that each hold a record or a collector's array of records, and
 * sorts the records, because a member repeats some after a crash. */
static enum err
parse_export(struct arena *arena, struct str text, struct value *ret, struct diag *diag)
{
	VEC(struct value) records = { 0 };

	for (size_t at = 0, number = 1; at < text.len; number++) {
		ptrdiff_t end = str_find(text, STR("\n"), at);
		struct str line = str_from(text.p + at, (end < 0 ? text.len : (size_t)end) - at);
		struct diag inner = { 0 };
		struct value value, batch;

		at += line.len + 1;
		if (line.len == 0)
			continue;
		if (value_from_json(arena, line, NULL, &value, &inner) != OK)
			return err_set(diag, ERR_SYNTAX,
			    "line %zu is not a record from --audit-log: %s", number, inner.text);
		batch = value.tag == VALUE_ARRAY ? value : value_array(&value, 1);
		for (uint32_t i = 0; i < batch.len; i++) {
			if (batch.items[i].tag != VALUE_OBJECT)
				return err_set(diag, ERR_SYNTAX,
				    "line %zu is not a record from --audit-log", number);
			avec_push(arena, &records, batch.items[i]);
		}
	}
	if (records.n != 0)
		qsort(records.items, records.n, sizeof(*records.items), by_number);
	*ret = value_array(records.items, records.n);
	return OK;
}

/* Verifies an export that must contain the record `summary->hash` and start no
 * later than `summary->first`. Then describes the export in `summary`. */
static enum err
verify_export(struct arena *arena, struct str text, struct summary *summary, struct diag *diag)
{
	struct state_audit_chain chain = { 0 };
	struct value records = VALUE_UNDEF;
	bool anchored = false;
	enum err e = parse_export(arena, text, &records, diag);

	for (uint32_t i = 0; e == OK && i < records.len; i++) {
		e = state_audit_chain_add(&chain, records.items[i], diag);
		anchored |= str_eq_c(summary->hash, chain.hash);
	}
	if (e != OK)
		return e;
	if (chain.first > summary->first || (chain.missing != 0 && !chain.complete))
		return err_set(diag, ERR_CORRUPT, "audit record %llu is missing",
		    (unsigned long long)(chain.missing != 0 ? chain.missing : summary->first));
	if (!anchored)
		return err_set(diag, ERR_CORRUPT,
		    "no record has the hash " STR_FMT
		    ": the export was truncated or rewritten, or is not up to date",
		    STR_ARG(summary->hash));
	*summary = (struct summary){ .records = chain.n,
		.first = chain.first,
		.last = chain.last,
		.hash = str_from_c(arena_strdup(arena, chain.hash)) };
	return OK;
}

static enum exit_code
run_audit_verify(const struct call *call)
{
	const struct verify_options *options = call->options;
	struct arena *arena = call->arena;
	struct value anchor = wire_text_c(options->anchor);
	struct value result = OBJECT(arena, { "hash", anchor });
	enum exit_code code = EXIT_OK;
	struct summary summary;
	struct diag diag = { 0 };
	struct str text = STR("");

	if (options->anchor != NULL && strlen(options->anchor) != SHA256_HEX_SIZE - 1)
		return client_error(EXIT_USAGE, "--anchor must have 64 hexadecimal digits");
	if (call->n_args == 0 || options->anchor == NULL)
		code = client_call(&options->client, arena, "audit verify",
		    OBJECT(arena, { "anchor", anchor }), STR(""), &result);
	if (code == EXIT_OK && call->n_args != 0)
		code = client_read_file(arena, call->args[0], EXPORT_BYTES_MAX, &text);
	if (code != EXIT_OK)
		return code;
	summary_read(result, &summary);
	if (summary.error.len != 0)
		return client_error(EXIT_FAILED, STR_FMT, STR_ARG(summary.error));
	if (call->n_args != 0 && verify_export(arena, text, &summary, &diag) != OK)
		return client_error(EXIT_FAILED, "%s: %s", call->args[0], diag.text);
	show_value(&options->client,
	    OBJECT(arena, { "valid", value_bool(true) },
		{ "records", wire_u64(arena, summary.records) },
		{ "first_number", wire_u64(arena, summary.first) },
		{ "last_number", wire_u64(arena, summary.last) },
		{ "hash", row_text(summary.hash) }));
	return EXIT_OK;
}

const struct command command_cluster_audit_verify = {
	.name = "cluster audit verify",
	.arguments = "[FILE]",
	.args_max = 1,
	.summary = "Verify the hash chain of the audit log",
	.about =
	    "Exits with 1 if a record was altered, or removed other than by retention. Without "
	    "FILE, the controller verifies its stored log. FILE is an export from regentd "
	    "--audit-log, or - for standard input. It must reach from the controller's oldest "
	    "record to its newest. With --anchor, FILE is verified without a controller.",
	.options = verify_table,
	.options_size = sizeof(struct verify_options),
	.run = run_audit_verify,
};
