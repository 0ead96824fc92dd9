/* /v1/compile/PATH: a rule as a filter for the rows of a data base. */
#include "opa/server/internal.h"

/* What is asked for. */
struct filter {
	struct tool_unknowns how;
	const char *mask; /* the rule that says what columns show; NULL = all */
	struct value input, mappings;
	const char *const *dialects; /* "sql+postgresql": of several at once */
	size_t n_dialects;
	enum filter_target targets[FILTER__COUNT];
	size_t n;
	bool several;
};

#define SEVERAL "application/vnd.opa.multitarget+json"

/* -- the request ------------------------------------------------------------ */

static MUST_CHECK enum err
read_options(struct exchange *x, struct value options, struct filter *ret,
    struct diag *diag)
{
	const struct value *mask = ask_member(x, options, "maskRule");
	const struct value *mappings = ask_member(x, options,
	    "targetSQLTableMappings");
	enum err e = compile_texts(x, options, "disableInlining",
	    &ret->how.whole, &ret->how.n_whole, diag);

	if (e == OK)
		e = compile_texts(x, options, "targetDialects", &ret->dialects,
		    &ret->n_dialects, diag);
	if (e != OK)
		return e;
	if (mask != NULL && mask->tag != VALUE_STRING)
		return err_set(diag, ERR_INVAL,
		    "maskRule: expected a string, "
		    "got %s",
		    value_type_name(*mask));
	if (mappings != NULL && mappings->tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "targetSQLTableMappings: "
		    "expected an object, got %s",
		    value_type_name(*mappings));
	if (mask != NULL && mask->len > 0)
		ret->mask = arena_strndup(x->arena, mask->text, mask->len);
	if (mappings != NULL)
		ret->mappings = *mappings;
	return OK;
}

static MUST_CHECK enum err
read_body(struct exchange *x, struct filter *ret, struct diag *diag)
{
	const struct value *input, *options;
	struct value body;
	enum err e = ask_document(x, &body, diag);

	if (e != OK || !value_defined(body))
		return e;
	if (body.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "expected an object, got %s",
		    value_type_name(body));
	input = ask_member(x, body, "input");
	options = ask_member(x, body, "options");
	if (input != NULL && input->tag != VALUE_NULL)
		ret->input = *input;
	e = compile_texts(x, body, "unknowns", &ret->how.refs, &ret->how.n_refs,
	    diag);
	return e == OK && options != NULL ?
	    read_options(x, *options, ret, diag) :
	    e;
}

static MUST_CHECK enum err
add_target(struct filter *filter, const char *dialect, struct diag *diag)
{
	const char *plus = strchr(dialect, '+');
	size_t len = plus == NULL ? 0 : (size_t)(plus - dialect);
	unsigned i = 0;

	while (i < FILTER__COUNT &&
	    (len == 0 || strncmp(dialect, filter_kinds[i].target, len) != 0 ||
		strcmp(plus + 1, filter_kinds[i].dialect) != 0))
		i++;
	if (i == FILTER__COUNT)
		return err_set(diag, ERR_INVAL,
		    "options.targetDialects: there "
		    "is no \"%.100s\"",
		    dialect);
	for (size_t k = 0; k < filter->n; k++)
		if (filter->targets[k] == i)
			return OK;
	filter->targets[filter->n++] = (enum filter_target)i;
	return OK;
}

/* By the header Accept, which must name one. */
static MUST_CHECK enum err
read_targets(struct exchange *x, struct filter *ret, struct diag *diag)
{
	struct str accept = ask_header(x->request, "accept");
	enum err e = OK;

	if (accept.len == 0)
		return err_set(diag, ERR_INVAL,
		    "Accept header: missing required header");
	if (memchr(accept.p, ',', accept.len) != NULL)
		return err_set(diag, ERR_INVAL,
		    "Accept header: multiple headers not supported");
	ret->several = str_eq_c(accept, SEVERAL);
	for (size_t i = 0; ret->several && i < ret->n_dialects && e == OK; i++)
		e = add_target(ret, ret->dialects[i], diag);
	for (unsigned i = 0; !ret->several && i < FILTER__COUNT; i++)
		if (str_eq_c(accept, filter_kinds[i].accept))
			ret->targets[ret->n++] = (enum filter_target)i;
	return e != OK || ret->several || ret->n > 0 ?
	    e :
	    err_set(diag, ERR_INVAL,
		"Accept header: unsupported header: " STR_FMT, STR_ARG(accept));
}

/* -- the answer ------------------------------------------------------------- */

/* What the rule that masks says; false where that is an error, which is answered. */
static bool
find_masks(struct exchange *x, const struct filter *filter, struct value *ret)
{
	struct ask ask = { .input = filter->input, .plain = true };
	bool good;

	*ret = VALUE_UNDEF;
	if (filter->mask == NULL)
		return true;
	ask.query = str_from_c(filter->mask);
	good = ask_run(x, &ask);
	if (good && ask.results.n > 0 && ask.results.list[0].n_exprs > 0)
		*ret = value_copy(x->arena, ask.results.list[0].exprs[0]);
	ask_fini(&ask);
	if (!good || !value_defined(*ret) || ret->tag == VALUE_OBJECT)
		return good;
	/* Without masks all columns would be shown. */
	reply_fail(x, 500, "internal_error", NULL, "convert masks: %s is %s, "
	    "and no object", filter->mask, value_type_name(*ret));
	return false;
}

/* {"query", "masks"}; nothing where no row passes. */
static MUST_CHECK enum err
add_filter(struct exchange *x, const struct filter *filter,
    const struct tool_rest *rest, enum filter_target target, struct value masks,
    struct value *ret, struct diag *diag)
{
	struct value_pair *pairs = arena_array(x->arena, 2, sizeof(*pairs));
	struct value query;
	enum err e = filter_write(rest, target, filter->mappings, x->arena,
	    &query, diag);

	*ret = VALUE_UNDEF;
	if (e != OK || !value_defined(query))
		return e;
	pairs[0] = (struct value_pair){ value_string_c("query"), query };
	pairs[1] = (struct value_pair){ value_string_c("masks"), masks };
	*ret = value_object_from(pairs,
	    masks.tag == VALUE_OBJECT && masks.len > 0 ? 2 : 1);
	return OK;
}

/* Clients keep the order of members, and these are not in that of their names. */
static const char *const of_filter[] = { "query", "masks", NULL };
static const char *const of_several[] = { "ucast", "postgresql", "mysql",
	"sqlserver", "sqlite", NULL };

static void
write_result(struct value object, const char *const *names, struct buf *out)
{
	const char *comma = "";

	buf_add_byte(out, '{');
	for (const char *const *name = names; *name != NULL; name++) {
		const struct value *member = value_object_get_c(object, *name);

		if (member == NULL)
			continue;
		buf_printf(out, "%s\"%s\":", comma, *name);
		comma = ",";
		if (names == of_several)
			write_result(*member, of_filter, out);
		else
			value_to_json(*member, JSON_HTML_ESCAPE, out);
	}
	buf_add_byte(out, '}');
}

static void
answer(struct exchange *x, const struct filter *filter, const struct ask *ask,
    struct value masks)
{
	struct value_pair *pairs = arena_array(x->arena, FILTER__COUNT,
	    sizeof(*pairs));
	struct value result = VALUE_UNDEF;
	struct diag diag = { 0 };
	size_t n = 0;
	enum err e = OK;

	for (size_t i = 0; i < filter->n && e == OK; i++) {
		const struct filter_kind *kind =
		    &filter_kinds[filter->targets[i]];
		bool sql = strcmp(kind->target, "sql") == 0;

		e = add_filter(x, filter, &ask->rest, filter->targets[i], masks,
		    &result, &diag);
		if (value_defined(result))
			pairs[n++] = (struct value_pair){
				value_string_c(sql ? kind->dialect :
						     kind->target),
				result
			};
	}
	if (e != OK) {
		reply_fail(x, 400,
		    e == ERR_INVAL ? "invalid_parameter" : "evaluation_error",
		    NULL, "%s", diag.text);
		return;
	}
	if (filter->several)
		result = value_object_from(pairs, n);
	if (value_defined(result)) {
		reply_member(x, "result");
		write_result(result, filter->several ? of_several : of_filter,
		    &x->json);
	}
	ask_tell(x, ask);
	reply_metrics(x);
	reply_object(x);
	x->answer->content_type = filter->several ?
	    SEVERAL :
	    filter_kinds[filter->targets[0]].accept;
	event_log(x,
	    &(struct opa_decision){
		.path = x->path, .input = filter->input, .result = result });
}

static void
translate(struct exchange *x, const struct filter *filter, struct ask *ask)
{
	struct rego_errors errors = { .arena = x->arena };
	struct value masks;

	if (filter_check(&ask->rest, filter->targets, filter->n, filter->mappings,
	    &errors) != OK)
		reply_fail(x, 400, "evaluation_error", &errors,
		    "error(s) occurred while evaluating query");
	else if (find_masks(x, filter, &masks))
		answer(x, filter, ask, masks);
}

/* A rule's name alone is one of the filter's package. */
static const char *
whole_path(struct exchange *x, const char *name, struct str of)
{
	const char *dot = strrchr(arena_strndup(x->arena, of.p, of.len), '.');

	return strncmp(name, "data.", 5) == 0 || dot == NULL ?
	    name :
	    arena_printf(x->arena, "%.*s.%s", (int)(of.len - strlen(dot)), of.p,
		name);
}

void
filter_post(struct exchange *x)
{
	static const char *const nothing = "";
	struct filter filter = { .how = { .for_now = true, .bare = true } };
	struct ask ask = { .adhoc = true, .unknowns = &filter.how };
	struct rego_filter_info said;
	struct str path;
	struct diag diag = { 0 };

	if (read_body(x, &filter, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "error(s) "
		    "occurred while decoding request: %s",
		    diag.text);
		return;
	}
	if (!ask_path_query(x, x->path, &ask.query, &path))
		return;
	if (read_targets(x, &filter, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL, "%s", diag.text);
		return;
	}
	said = rego_policy_filter(x->world->policy,
	    arena_strndup(x->arena, path.p, path.len), x->arena);
	if (filter.how.n_refs == 0 && said.n_unknowns > 0)
		filter.how.refs = said.unknowns;
	else if (filter.how.n_refs == 0)
		filter.how.refs = &nothing; /* is unknown */
	if (filter.how.refs == said.unknowns)
		filter.how.n_refs = said.n_unknowns;
	filter.mask = filter.mask == NULL ? said.mask :
					    whole_path(x, filter.mask, path);
	ask.input = filter.input;
	if (ask_run(x, &ask))
		translate(x, &filter, &ask);
	ask_fini(&ask);
}
