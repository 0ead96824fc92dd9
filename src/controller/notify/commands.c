/* Admin commands for notification receivers. No response contains more of a webhook
 * URL than its scheme, host and port. */
#include "controller/config/user_url.h"
#include "controller/notify/internal.h"
#include "controller/rpc/typo_check.h"

static const char format_words[] =
#define FORMAT(id, name, ...) " " name
#include "api/notify_formats.def"
    ;

#define NOTIFY_ARGS(FIELD) \
	FIELD(name, STR, REQUIRED, "name of the receiver") \
	FIELD(webhook, STR, OPTIONAL, "http or https URL") \
	FIELD(format, STR, OPTIONAL, "name of a format; inferred if absent") \
	FIELD(on, LIST, OPTIONAL, "names of categories; absent for all") \
	FIELD(note, STR, OPTIONAL, "note from the user") \
	FIELD(create_region, BOOL, OPTIONAL, "allow an unknown region")
RPC_ARGS(notify_args, NOTIFY_ARGS)

static struct webhook
webhook_parse(struct str url, struct arena *arena)
{
	struct webhook webhook = { STR(""), STR("") };
	struct buf plain = { 0 }, all = { 0 };
	ptrdiff_t slash = -1;

	if (str_starts_with(url, STR("http://")) || str_starts_with(url, STR("https://")))
		http_url_normalize(arena_strndup(arena, url.p, url.len), &plain, &all);
	if (plain.len != 0 && utf8_valid(buf_str(&plain)))
		slash = str_find(buf_str(&plain), STR("/"), strlen("https://"));
	if (slash >= 0) {
		webhook.origin = str_from(arena_strdup(arena, buf_cstr(&plain)), (size_t)slash);
		webhook.path = str_from_c(webhook.origin.p + slash);
	}
	buf_fini(&plain);
	buf_fini(&all);
	return webhook;
}

/* Appends the path of an API to its base URL. */
static const char *
with_path(const char *url, const char *path, struct arena *arena)
{
	size_t end = strcspn(url, "?#");
	struct str base = str_from(url, end - (url[end - 1] == '/'));

	return path[0] == '\0' ? url :
				 arena_printf(arena, STR_FMT "%s%s", STR_ARG(base),
				     str_ends_with(base, str_from_c(path)) ? "" : path, url + end);
}

static enum err
check_categories(struct value on, struct arena *arena, struct diag *diag)
{
	const char *names = "";
	uint32_t n_known = 0;

	for (size_t k = 0; k < CATEGORY_COUNT; k++) {
		const char *name = problem_category_names[k];

		names = arena_printf(arena, "%s%s%s", names, k == 0 ? "" : ", ", name);
		for (uint32_t i = 0; i < on.len; i++)
			n_known += value_eq(on.items[i], value_string_c(name));
	}
	if (!value_defined(on) || (on.len != 0 && on.len <= CATEGORY_COUNT && n_known == on.len))
		return OK;
	return err_set(diag, ERR_INVAL, "on: expected one or more of %s", names);
}

static struct str
request_region(const struct request *request)
{
	return request->routing.region.p == NULL ? STR("*") : request->routing.region;
}

static void
run_add(struct request *request)
{
	struct arena *arena = request->arena;
	struct notify_args args = get_notify_args(request);
	struct webhook webhook = webhook_parse(args.webhook, arena);
	const char *url = arena_strndup(arena, args.webhook.p, args.webhook.len);
	bool regional = state_access_role(request->access, STR("*"), STR("")) < (int)ROW_ADMIN;
	const struct user_url destination = { USER_URL_WEBHOOK, args.webhook,
		request_region(request), regional };
	enum message_format format = args.format.p == NULL ? message_format_infer(&webhook) :
							     message_format_parse(args.format);
	struct diag diag = { 0 };

	if (webhook.origin.len == 0)
		request_fail(request, ERR_INVAL, "webhook: expected an http or https URL");
	else if (format == MESSAGE_FORMATS)
		request_fail(request, ERR_INVAL, "format: expected one of:%s", format_words);
	else if (check_categories(args.on, arena, &diag) != OK ||
	    typo_check_region(request, request->routing.region, &diag) != OK)
		request_fail_diag(request, &diag);
	else if (user_url_admit(notifier_config(request->service), &destination, arena, &diag) !=
	    OK)
		request_fail(request, ERR_REFUSED, "%s", diag.text);
	else
		request_propose(request, STATE_ADD_RECEIVER,
		    wire_object(arena,
			ARGS_FIELDS(add_receiver, .region = value_string(request_region(request)),
			    .name = wire_text(args.name), .on = args.on,
			    .note = wire_text(args.note),
			    .webhook = value_string_c(with_path(url, message_formats[format].path,
				arena)),
			    .format = value_string_c(message_formats[format].name),
			    .regional = value_bool(regional))));
}

static void
run_delete(struct request *request)
{
	struct notify_args args = get_notify_args(request);

	request_propose(request, STATE_DELETE_RECEIVER,
	    wire_object(request->arena,
		ARGS_FIELDS(delete_receiver, .region = value_string(request_region(request)),
		    .name = wire_text(args.name), .note = wire_text(args.note))));
}

static void
run_test(struct request *request)
{
	struct str region = request_region(request), name = get_notify_args(request).name;
	struct diag diag = { 0 };

	if (state_name_check(name, "receiver name", false, &diag) != OK ||
	    state_name_check(region, "region", true, &diag) != OK)
		request_fail_diag(request, &diag);
	else
		notifier_test(request->service,
		    arena_printf(request->arena, STR_FMT "/" STR_FMT, STR_ARG(region),
			STR_ARG(name)),
		    request);
}

static struct value
redacted_row(struct value value, struct arena *arena)
{
	static const char *const names[] = { "region", "name", "format", "on", "delivery",
		"revision", "user", "time", "note" };
	struct receiver_row row;
	struct str origin;

	receiver_row_read(value, &row);
	origin = webhook_parse(row.webhook, arena).origin;
	return value_object_with(arena, wire_select_fields(arena, value, names, ARRAY_LEN(names)),
	    value_string_c("webhook"),
	    value_string_c(arena_printf(arena, STR_FMT "/***", STR_ARG(origin))));
}

/* All RECEIVERS_MAX rows fit on one page. */
static void
run_list(struct request *request)
{
	const struct state_list_query query = { .region = request->routing.region };
	struct state_view *view = request_view(request);
	struct value rows, *items;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_list(view, STATE_TABLE_RECEIVER, &query, request->arena, &rows, &diag);
	state_view_close(view);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	items = arena_array(request->arena, rows.len, sizeof(*items));
	for (uint32_t i = 0; i < rows.len; i++)
		items[i] = redacted_row(rows.items[i], request->arena);
	request_done(request, value_array(items, rows.len), 0);
}

const struct rpc_command notify_commands[] = {
	{ "notify add", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_add, notify_args_specs },
	{ "notify delete", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_delete, notify_args_specs },
	{ "notify test", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_test, notify_args_specs },
	{ "notify list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_list, NULL },
	{ NULL },
};
