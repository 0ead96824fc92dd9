/* Events of the decision log: what was asked, and what was answered, as OPA tells it.
 * The policies have the last word: data.system.log.drop says which are not logged, and
 * data.system.log.mask what is left out of the others. Where these fail nothing is
 * logged, since nobody knows what was to be kept secret. */
#include <assert.h>

#include "opa/server/internal.h"
#include "regent/version.h"

struct fields {
	struct value_pair list[16];
	size_t n;
};

static void
put(struct fields *fields, const char *name, struct value v)
{
	assert(fields->n < ARRAY_LEN(fields->list));
	if (value_defined(v))
		fields->list[fields->n++] = (struct value_pair){
			value_string_c(name), v };
}

static void
put_text(struct fields *fields, const char *name, struct str text)
{
	put(fields, name, text.len == 0 ? VALUE_UNDEF : value_string(text));
}

static struct value
object_of(struct arena *arena, const struct fields *fields)
{
	return value_object_from(arena_memdup(arena, fields->list,
	    fields->n * sizeof(*fields->list)), fields->n);
}

static struct value
labels_of(const struct exchange *x)
{
	const struct opa_log *log = &x->opa->config.log;
	struct fields fields = { 0 };

	put_text(&fields, "id", str_from_c(log->id == NULL ? x->opa->id :
							     log->id));
	put_text(&fields, "region", str_from_c(log->region == NULL ? "" :
								     log->region));
	put_text(&fields, "version", STR(REGENT_VERSION));
	return log->labels.tag != VALUE_OBJECT ? object_of(x->arena, &fields) :
	    value_merge(x->arena, object_of(x->arena, &fields), log->labels);
}

static struct value
bundles_of(const struct exchange *x)
{
	const struct world *world = x->world;
	struct value_pair *pairs = arena_array(x->arena, world->n_bundles,
	    sizeof(*pairs));

	for (size_t i = 0; i < world->n_bundles; i++) {
		struct fields bundle = { 0 };

		put_text(&bundle, "revision",
		    str_from_c(world->bundles[i].revision));
		pairs[i] = (struct value_pair){
			value_string_c(world->bundles[i].name),
			object_of(x->arena, &bundle) };
	}
	return world->n_bundles == 0 ? VALUE_UNDEF :
	    value_object_from(pairs, world->n_bundles);
}

static struct value
metrics_of(struct exchange *x)
{
	size_t n = x->watch.laps.n;
	struct value_pair *pairs = arena_array(x->arena, n + 1, sizeof(*pairs));

	if (n == 0)
		return VALUE_UNDEF;
	for (size_t i = 0; i < n; i++)
		pairs[i] = (struct value_pair){
			value_string_c(arena_printf(x->arena, "timer_%s_ns",
			    x->watch.laps.items[i].name)),
			value_int(x->watch.laps.items[i].ns) };
	pairs[n] = (struct value_pair){
		value_string(STR("timer_server_handler_ns")),
		value_int(clock_mono_ns() - x->began_ns) };
	return value_object_from(pairs, n + 1);
}

static struct value
event_of(struct exchange *x, const struct opa_decision *decision)
{
	struct fields fields = { 0 };
	char time[RFC3339_MAX];
	struct str path = decision->path;

	while (path.len > 0 && path.p[0] == '/')
		path = str_from(path.p + 1, path.len - 1);
	clock_format_rfc3339(decision->at_ns != 0 ? decision->at_ns :
						    clock_wall_ns(), time);
	put(&fields, "labels", labels_of(x));
	put_text(&fields, "decision_id",
	    str_from_c(decision->id != NULL ? decision->id : reply_id(x)));
	put(&fields, "bundles", bundles_of(x));
	put_text(&fields, "path", path);
	put_text(&fields, "query", decision->query);
	put(&fields, "input", decision->input);
	put(&fields, "result", decision->result);
	put(&fields, "error", decision->error != NULL ?
	    value_string_c(decision->error) : x->error);
	put_text(&fields, "requested_by", x->request->from);
	put_text(&fields, "timestamp", str_from_c(arena_strdup(x->arena, time)));
	put(&fields, "metrics", metrics_of(x));
	return value_to_json_value(x->arena, object_of(x->arena, &fields));
}

struct value
event_error(const struct exchange *x, const char *code, struct str message,
    const struct rego_errors *errors)
{
	size_t n = errors == NULL ? 0 : errors->list.n;
	struct value *list = arena_array(x->arena, n, sizeof(*list));
	struct fields fields = { 0 };
	struct buf json = { 0 };
	struct diag diag = { 0 };

	if (x->opa->config.log.ledger == NULL)
		return VALUE_UNDEF;
	if (n == 0) {
		put_text(&fields, "code", str_from_c(code));
		put_text(&fields, "message", str_from_c(arena_strndup(x->arena,
		    message.p, message.len)));
		return object_of(x->arena, &fields);
	}
	for (size_t i = 0; i < n; i++) {
		buf_clear(&json);
		report_error_json(&errors->list.items[i], true, &json);
		MUST(value_from_json(x->arena, buf_str(&json),
		    &json_limits_default, &list[i], &diag) == OK);
	}
	buf_fini(&json);
	return strcmp(code, "invalid_parameter") == 0 ? value_array(list, n) :
							list[0];
}

/* -- what the policies say of it -------------------------------------------- */

/* An exchange of its own, whose answer nobody gets. False where that is an error. */
static bool
ask_policy(struct exchange *x, const char *query, struct value event,
    struct value *ret)
{
	const struct opa_request request = { 0 };
	struct opa_answer answer = { 0 };
	struct exchange own = { .opa = x->opa, .world = x->world,
		.request = &request, .answer = &answer, .cancel = x->cancel,
		.arena = x->arena, .watch = { .arena = x->arena } };
	struct ask ask = { .query = str_from_c(query), .input = event,
		.plain = true };
	bool good = ask_run(&own, &ask);

	*ret = good && ask.results.n > 0 ? ask.results.list[0].exprs[0] :
					   VALUE_UNDEF;
	if (!good)
		ledger_lose(x->opa->config.log.ledger, "%s: " STR_FMT, query,
		    STR_ARG(buf_str(&answer.body)));
	ask_fini(&ask);
	buf_add_str(&x->answer->printed, buf_str(&answer.printed));
	buf_fini(&answer.printed);
	buf_fini(&answer.body);
	buf_fini(&own.json);
	return good;
}

/* What OPA's own log on a console has besides. */
static struct value
for_console(struct arena *arena, struct value event)
{
	static const struct {
		const char *name, *text;
	} more[] = { { "level", "info" }, { "msg", "Decision Log" },
		{ "type", "openpolicyagent.org/decision_logs" } };

	for (size_t i = 0; i < ARRAY_LEN(more); i++)
		event = value_object_with(arena, event,
		    value_string_c(more[i].name), value_string_c(more[i].text));
	return value_object_with(arena, event, value_string(STR("time")),
	    *value_object_find(event, "timestamp"));
}

void
event_log(struct exchange *x, const struct opa_decision *decision)
{
	const struct opa_log *log = &x->opa->config.log;
	const char *drop = log->drop != NULL ? log->drop :
					       "data.system.log.drop";
	const char *mask = log->mask != NULL ? log->mask :
					       "data.system.log.mask";
	struct value event, said;
	struct buf text = { 0 };
	struct diag diag = { 0 };

	if (log->ledger == NULL)
		return;
	if (x->world->waits) {
		ledger_lose(log->ledger, "there is no bundle yet, which would "
		    "say what is masked");
		return;
	}
	event = event_of(x, decision);
	if (!ask_policy(x, drop, event, &said) || said.tag == VALUE_TRUE ||
	    !ask_policy(x, mask, event, &said))
		return;
	if (value_defined(said) &&
	    mask_event(x->arena, said, &event, &diag) != OK) {
		ledger_lose(log->ledger, "%s: %s", mask, diag.text);
		return;
	}
	if (log->console)
		event = for_console(x->arena, event);
	value_to_json(event, 0, &text);
	ledger_add(log->ledger, buf_str(&text));
	buf_fini(&text);
}

void
opa_log_decision(struct opa *opa, const struct opa_decision *decision)
{
	const struct opa_request request = { 0 };
	struct opa_answer answer = { 0 };
	struct exchange x = { .opa = opa, .request = &request,
		.answer = &answer, .arena = arena_new(),
		.world = world_now(opa) };

	x.watch.arena = x.arena;
	event_log(&x, decision);
	if (answer.printed.len > 0)
		log_info("print: " STR_FMT, STR_ARG(buf_str(&answer.printed)));
	buf_fini(&answer.printed);
	world_unref(x.world);
	arena_free(x.arena);
}
