/* The public API for compiling policies, preparing queries and registering
 * custom builtins. */

#include "opa/bundle/bundle.h"
#include "libregent/internal.h"

/* -- Custom builtins -- */

struct regent_builtin_call {
	const struct rego_host_call *host;
	struct diag *diag;
};

struct regent_memory *
regent_builtin_memory(struct regent_builtin_call *call)
{
	return memory_from_arena(call->host->arena);
}

enum regent_status
regent_builtin_fail(struct regent_builtin_call *call, const char *text)
{
	return status_from_err(err_set(call->diag, ERR_EVAL, "%s", text));
}

bool
regent_builtin_spend(struct regent_builtin_call *call, uint64_t n)
{
	return call->host->spend(call->host, n);
}

static enum err
call_builtin(void *ctx, const struct rego_host_call *host, struct value *ret, struct diag *diag)
{
	const struct regent_builtin *builtin = ctx;
	struct regent_builtin_call call = { host, diag };
	struct regent_value value = regent_value_undefined();
	enum regent_status status = builtin->call(builtin->ctx, &call,
	    (const struct regent_value *)(const void *)host->args, &value);

	if (status == REGENT_OK) {
		*ret = value_in(value);
		return OK;
	}
	if (diag->text[0] == '\0')
		(void)err_set(diag, ERR_EVAL, "%s", regent_status_text(status));
	if (status == REGENT_FAILED)
		return ERR_EVAL;
	diag->code = status == REGENT_LIMIT ? ERR_LIMIT : ERR_INVAL;
	return diag->code;
}

static const char *
copy_text(struct arena *arena, const char *text)
{
	return text == NULL ? NULL : arena_strdup(arena, text);
}

[[nodiscard]] static enum err
invalid_builtin(const struct regent_builtin *builtin, struct diag *diag)
{
	return err_set(diag, ERR_INVAL,
	    "cannot register builtin %s: it needs a unique name such as acme.lookup, a function, "
	    "at most %d operands, and a type that is NULL or a signature such as \"(string) "
	    "number\"",
	    builtin->name != NULL ? builtin->name : "without a name", REGENT_BUILTIN_ARGS_MAX);
}

/* Validates the application's builtins and copies them into the policy's arena. */
[[nodiscard]] static enum err
copy_builtins(struct arena *arena, const struct regent_policy_options *from,
    struct rego_options *to, struct diag *diag)
{
	size_t n = from->n_builtins;
	struct regent_builtin *copies;
	struct rego_builtin *own;

	if (n > REGO_BUILTINS_MAX)
		return err_set(diag, ERR_INVAL, "more than %d builtins", REGO_BUILTINS_MAX);
	copies = arena_array(arena, n, sizeof(*copies));
	own = arena_array(arena, n, sizeof(*own));
	for (size_t i = 0; i < n; i++) {
		copies[i] = from->builtins[i];
		own[i] = (struct rego_builtin){ copy_text(arena, copies[i].name), copies[i].arity,
			copy_text(arena, copies[i].type), call_builtin, &copies[i] };
		if (copies[i].call == NULL || !rego_builtin_is_valid(&own[i]))
			return invalid_builtin(&copies[i], diag);
		for (size_t k = 0; k < i; k++)
			if (strcmp(own[k].name, own[i].name) == 0)
				return err_set(diag, ERR_INVAL, "duplicate builtin %s",
				    own[i].name);
	}
	to->builtins = own;
	to->n_builtins = n;
	return OK;
}

/* -- Policies -- */

/* The state of a policy under construction. */
struct policy_builder {
	struct arena *arena; /* Becomes the policy's arena. */
	struct regent_policy_options options;
	struct rego_options compile_options;
	const struct rego_source *sources;
	size_t n_sources;
	struct value data;
	const struct bundle *bundle; /* The source bundle, or NULL. */
	struct regent_errors **errors;
};

[[nodiscard]] static enum err
apply_options(struct policy_builder *builder, const struct regent_policy_options *options,
    struct diag *diag)
{
	struct value data;
	enum err e;

	if (options != NULL) {
		if (options->size != sizeof(*options))
			return err_set(diag, ERR_INVAL,
			    "the options' size must be sizeof(struct regent_policy_options)");
		builder->options = *options;
	}
	data = value_in(builder->options.data);
	if (value_defined(data) && data.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "the options' data must be an object");
	e = copy_builtins(builder->arena, &builder->options, &builder->compile_options, diag);
	if (e != OK)
		return e;
	builder->data = value_defined(data) ? value_copy(builder->arena, data) :
					      value_object_from(NULL, 0);
	builder->compile_options.strict = builder->options.strict;
	builder->compile_options.print = builder->options.print;
	builder->compile_options.errors_max = builder->options.errors_max;
	return OK;
}

/* Returns REGENT_INVALID for invalid options, leaving nothing to free. */
static enum regent_status
builder_init(struct policy_builder *builder, const struct regent_policy_options *options,
    struct regent_errors **errors)
{
	struct diag diag = { 0 };

	*builder = (struct policy_builder){ .arena = arena_new(), .errors = errors };
	if (apply_options(builder, options, &diag) == OK)
		return REGENT_OK;
	errors_export_diag(&diag, NULL, errors);
	arena_free(builder->arena);
	return REGENT_INVALID;
}

[[nodiscard]] static enum err
check_roots(const struct bundle *bundle, const struct rego_policy *policy,
    struct rego_errors *errors)
{
	struct rego_rule_info rule;

	if (bundle == NULL || !bundle_find_unowned_rule(bundle, policy, &rule))
		return OK;
	rego_error_add(errors, REGO_COMPILE,
	    &(struct ast_loc){ .file = rule.file, .row = rule.row, .col = 1 },
	    "%s is outside the bundle's roots", rule.package);
	return ERR_SYNTAX;
}

static enum regent_status
builder_fail(struct policy_builder *builder, enum err e, const struct diag *diag, const char *file)
{
	errors_export_diag(diag, file, builder->errors);
	arena_free(builder->arena);
	return e == ERR_IO || e == ERR_NOTFOUND ? REGENT_IO : REGENT_SYNTAX;
}

/* Compiles the policy, which takes over the arena. Frees the arena on failure. */
static enum regent_status
builder_finish(struct policy_builder *builder, struct regent_policy **ret)
{
	struct arena *arena = builder->arena;
	struct rego_errors errors = { .arena = arena,
		.limit = builder->options.errors_max,
		.parse_limit = builder->options.errors_max != 0 ? builder->options.errors_max :
								  REGO_ERRORS_MAX };
	struct regent_policy *policy = arena_zalloc(arena, sizeof(*policy));
	enum err e;

	builder->compile_options.data = builder->data;
	e = rego_compile(builder->sources, builder->n_sources, &builder->compile_options,
	    &policy->compiled, &errors);
	if (e == OK)
		e = check_roots(builder->bundle, policy->compiled, &errors);
	if (e != OK) {
		errors_export(&errors, builder->errors);
		rego_policy_unref(policy->compiled);
		arena_free(arena);
		return REGENT_SYNTAX;
	}
	atomic_init(&policy->refs, 1);
	policy->arena = arena;
	policy->data = builder->data;
	policy->print = builder->options.print;
	*ret = policy;
	return REGENT_OK;
}

enum regent_status
regent_policy_new(const struct regent_module *modules, size_t n,
    const struct regent_policy_options *options, struct regent_policy **ret,
    struct regent_errors **errors)
{
	struct rego_source *sources;
	struct policy_builder builder;

	if (builder_init(&builder, options, errors) != REGENT_OK)
		return REGENT_INVALID;
	sources = arena_array(builder.arena, n, sizeof(*sources));
	for (size_t i = 0; i < n; i++)
		sources[i] = (struct rego_source){
			.file = modules[i].file,
			.text = str_from(modules[i].text, modules[i].len),
			.version = builder.options.v0 ? REGO_V0 : REGO_V1,
		};
	builder.sources = sources;
	builder.n_sources = n;
	return builder_finish(&builder, ret);
}

/* Adds a bundle's policies and data, without its tests. A Rego version in the
 * manifest overrides the options. */
static void
add_bundle(struct policy_builder *builder, const struct bundle *bundle)
{
	struct rego_source *sources = arena_memdup(builder->arena, bundle->sources,
	    bundle->n_policies * sizeof(*sources));

	for (size_t i = 0; i < bundle->n_policies; i++)
		if (builder->options.v0 && !bundle->version_stated[i])
			sources[i].version = REGO_V0;
	builder->bundle = bundle;
	builder->sources = sources;
	builder->n_sources = bundle->n_policies;
	builder->data = value_merge(builder->arena, bundle->data, builder->data);
}

enum regent_status
regent_policy_from_bundle(const void *bytes, size_t len,
    const struct regent_policy_options *options, struct regent_policy **ret,
    struct regent_errors **errors)
{
	struct diag diag = { 0 };
	struct policy_builder builder;
	struct bundle bundle;
	enum err e;

	if (builder_init(&builder, options, errors) != REGENT_OK)
		return REGENT_INVALID;
	e = bundle_read_archive(builder.arena, str_from(bytes, len), &bundle, &diag);
	if (e != OK)
		return builder_fail(&builder, e, &diag, NULL);
	add_bundle(&builder, &bundle);
	return builder_finish(&builder, ret);
}

enum regent_status
regent_policy_open(const char *path, const struct regent_policy_options *options,
    struct regent_policy **ret, struct regent_errors **errors)
{
	struct diag diag = { 0 };
	struct policy_builder builder;
	struct bundle bundle;
	enum err e;

	if (builder_init(&builder, options, errors) != REGENT_OK)
		return REGENT_INVALID;
	e = bundle_read_path(builder.arena, path, &bundle, &diag);
	if (e != OK)
		return builder_fail(&builder, e, &diag, path);
	add_bundle(&builder, &bundle);
	return builder_finish(&builder, ret);
}

struct regent_policy *
regent_policy_ref(struct regent_policy *policy)
{
	atomic_fetch_add_explicit(&policy->refs, 1, memory_order_relaxed);
	return policy;
}

void
regent_policy_free(struct regent_policy *policy)
{
	if (policy == NULL ||
	    atomic_fetch_sub_explicit(&policy->refs, 1, memory_order_acq_rel) != 1)
		return;
	rego_policy_unref(policy->compiled);
	arena_free(policy->arena);
}

/* -- Queries -- */

enum regent_status
regent_query_new(struct regent_policy *policy, const char *text, struct regent_query **ret,
    struct regent_errors **errors)
{
	struct arena *arena = arena_new();
	struct rego_errors list = { .arena = arena };
	struct rego_query *prepared;
	struct regent_query *query;
	enum err e;

	e = rego_prepare(policy->compiled, str_from_c(text), NULL, &prepared, &list);
	if (e != OK)
		errors_export(&list, errors);
	arena_free(arena);
	if (e != OK)
		return REGENT_SYNTAX;
	query = mem_zalloc(sizeof(*query));
	query->policy = regent_policy_ref(policy);
	query->prepared = prepared;
	*ret = query;
	return REGENT_OK;
}

void
regent_query_free(struct regent_query *query)
{
	if (query == NULL)
		return;
	rego_query_free(query->prepared);
	regent_policy_free(query->policy);
	mem_free(query);
}
