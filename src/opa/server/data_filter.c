/* /v1/compile/PATH: data filtering, which translates a rule to a SQL or UCAST
 * row filter by partial evaluation. */
#include "opa/server/internal.h"

/* The parsed request. */
struct filter {
	struct tool_unknowns unknowns;
	const char *mask; /* The column mask rule, or NULL. */
	struct value input, mappings;
	const char *const *dialects; /* Such as "sql+postgresql"; multi-target only. */
	size_t n_dialects;
	enum filter_target targets[FILTER__COUNT];
	size_t n;
	bool multi_target;
};

#define MULTI_TARGET "application/vnd.opa.multitarget+json"

/* -- Request -- */

static MUST_CHECK enum err
read_options(struct exchange *x, struct value options, struct filter *ret,
    struct diag *diag)
{
	const struct value *mask = exchange_field(x, options, "maskRule");
	const struct value *mappings = exchange_field(x, options,
	    "targetSQLTableMappings");
	enum err e = compile_texts(x, options, "disableInlining",
	    &ret->unknowns.no_inline, &ret->unknowns.n_no_inline, diag);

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
	enum err e = exchange_document(x, &body, diag);

	if (e != OK || !value_defined(body))
		return e;
	if (body.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "expected an object, got %s",
		    value_type_name(body));
	input = exchange_field(x, body, "input");
	options = exchange_field(x, body, "options");
	if (input != NULL && input->tag != VALUE_NULL)
		ret->input = *input;
	e = compile_texts(x, body, "unknowns", &ret->unknowns.refs,
	    &ret->unknowns.n_refs, diag);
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
		    "options.targetDialects: unknown dialect \"%.100s\"",
		    dialect);
	for (size_t k = 0; k < filter->n; k++)
		if (filter->targets[k] == i)
			return OK;
	filter->targets[filter->n++] = (enum filter_target)i;
	return OK;
}

/* Selects the targets from the Accept header, which must have exactly one value. */
static MUST_CHECK enum err
read_targets(struct exchange *x, struct filter *ret, struct diag *diag)
{
	struct str accept = opa_request_header(x->request, "accept");
	enum err e = OK;

	if (accept.len == 0)
		return err_set(diag, ERR_INVAL,
		    "Accept header: missing required header");
	if (memchr(accept.p, ',', accept.len) != NULL)
		return err_set(diag, ERR_INVAL,
		    "Accept header: multiple headers not supported");
	ret->multi_target = str_eq_c(accept, MULTI_TARGET);
	for (size_t i = 0; ret->multi_target && i < ret->n_dialects && e == OK; i++)
		e = add_target(ret, ret->dialects[i], diag);
	for (unsigned i = 0; !ret->multi_target && i < FILTER__COUNT; i++)
		if (str_eq_c(accept, filter_kinds[i].accept))
			ret->targets[ret->n++] = (enum filter_target)i;
	return e != OK || ret->multi_target || ret->n > 0 ?
	    e :
	    err_set(diag, ERR_INVAL,
		"Accept header: unsupported header: " STR_FMT, STR_ARG(accept));
}

/* -- Response -- */

/* Evaluates the mask rule. On failure, responds with an error and returns false. */
static bool
find_masks(struct exchange *x, const struct filter *filter, struct value *ret)
{
	struct eval_call call = { .input = filter->input, .internal = true };
	bool ok;

	*ret = VALUE_UNDEF;
	if (filter->mask == NULL)
		return true;
	call.query = str_from_c(filter->mask);
	ok = eval_call_run(x, &call);
	if (ok && call.results.n > 0 && call.results.list[0].n_exprs > 0)
		*ret = value_copy(x->arena, call.results.list[0].exprs[0]);
	eval_call_fini(&call);
	if (!ok || !value_defined(*ret) || ret->tag == VALUE_OBJECT)
		return ok;
	/* Ignoring invalid masks would expose all columns. */
	reply_fail(x, 500, "internal_error", NULL, "convert masks: %s is %s, "
	    "not an object", filter->mask, value_type_name(*ret));
	return false;
}

/* Builds {"query", "masks"}, or undefined if no row can match. */
static MUST_CHECK enum err
add_filter(struct exchange *x, const struct filter *filter,
    const struct tool_residual *rest, enum filter_target target, struct value masks,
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

/* Clients preserve the key order, which is not alphabetical. */
static const char *const filter_keys[] = { "query", "masks", NULL };
static const char *const target_keys[] = { "ucast", "postgresql", "mysql",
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
		if (names == target_keys)
			write_result(*member, filter_keys, out);
		else
			value_to_json(*member, JSON_HTML_ESCAPE, out);
	}
	buf_add_byte(out, '}');
}

static void
respond(struct exchange *x, const struct filter *filter,
    const struct eval_call *call, struct value masks)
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

		e = add_filter(x, filter, &call->residual, filter->targets[i],
		    masks, &result, &diag);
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
	if (filter->multi_target)
		result = value_object_from(pairs, n);
	if (value_defined(result)) {
		reply_member(x, "result");
		write_result(result,
		    filter->multi_target ? target_keys : filter_keys, &x->json);
	}
	reply_explanation(x, call);
	reply_metrics(x);
	reply_object(x);
	x->response->content_type = filter->multi_target ?
	    MULTI_TARGET :
	    filter_kinds[filter->targets[0]].accept;
	event_log(x,
	    &(struct opa_decision){
		.path = x->path, .input = filter->input, .result = result });
}

static void
translate(struct exchange *x, const struct filter *filter, struct eval_call *call)
{
	struct rego_errors errors = { .arena = x->arena };
	struct value masks;

	if (filter_check(&call->residual, filter->targets, filter->n,
		filter->mappings, &errors) != OK)
		reply_fail(x, 400, "evaluation_error", &errors,
		    "error(s) occurred while evaluating query");
	else if (find_masks(x, filter, &masks))
		respond(x, filter, call, masks);
}

/* Qualifies a bare rule name with the package of the filter rule. */
static const char *
qualify_rule(struct exchange *x, const char *name, struct str rule_path)
{
	const char *dot = strrchr(arena_strndup(x->arena, rule_path.p,
				      rule_path.len),
	    '.');

	return strncmp(name, "data.", 5) == 0 || dot == NULL ?
	    name :
	    arena_printf(x->arena, "%.*s.%s",
		(int)(rule_path.len - strlen(dot)), rule_path.p, name);
}

void
filter_post(struct exchange *x)
{
	static const char *const nothing = "";
	struct filter filter = { .unknowns = {
				     .nondeterministic = true, .bare = true } };
	struct eval_call call = { .adhoc = true, .unknowns = &filter.unknowns };
	struct rego_filter_info annotations;
	struct str path;
	struct diag diag = { 0 };

	if (read_body(x, &filter, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "error(s) "
		    "occurred while decoding request: %s",
		    diag.text);
		return;
	}
	if (!exchange_path_query(x, x->path, &call.query, &path))
		return;
	if (read_targets(x, &filter, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL, "%s", diag.text);
		return;
	}
	annotations = rego_policy_filter(x->snapshot->policy,
	    arena_strndup(x->arena, path.p, path.len), x->arena);
	if (filter.unknowns.n_refs == 0 && annotations.n_unknowns > 0)
		filter.unknowns.refs = annotations.unknowns;
	else if (filter.unknowns.n_refs == 0)
		filter.unknowns.refs = &nothing; /* There are no unknowns. */
	if (filter.unknowns.refs == annotations.unknowns)
		filter.unknowns.n_refs = annotations.n_unknowns;
	filter.mask = filter.mask == NULL ? annotations.mask :
					    qualify_rule(x, filter.mask, path);
	call.input = filter.input;
	if (eval_call_run(x, &call))
		translate(x, &filter, &call);
	eval_call_fini(&call);
}
