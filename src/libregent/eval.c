/* The public evaluation API: inputs, limits, batches and results. */
#include "rego/host/host.h"
#include "libregent/internal.h"

struct regent_eval {
	struct arena *input_arena; /* Holds the current input, if it was decoded here. */
	struct arena *previous_input_arena; /* Holds an input that the results may borrow. */
	bool is_input_borrowed; /* The current input has been evaluated. */
	struct arena *arena; /* Holds the results. */
	struct regent_errors *errors;
	struct rego_host host; /* Referenced by `params`. */
	struct rego_eval params; /* Undefined data selects the policy's. */
	struct rego_results results;
	struct buf printed;
	bool has_time, has_seed;
	bool in_batch;
	bool batch_stale; /* The next run starts a new batch. */
	struct rego_batch *batch; /* The current batch, or NULL. */
	struct regent_policy *batch_policy; /* Holds a reference. */
	uint64_t fuel;
	atomic_bool cancel;
};

struct regent_eval *
regent_eval_new(void)
{
	struct regent_eval *eval = mem_zalloc(sizeof(*eval));

	eval->input_arena = arena_new();
	eval->previous_input_arena = arena_new();
	eval->arena = arena_new();
	regent_eval_reset(eval);
	return eval;
}

static void
end_batch(struct regent_eval *eval)
{
	rego_batch_free(eval->batch);
	regent_policy_free(eval->batch_policy);
	eval->batch = NULL;
	eval->batch_policy = NULL;
	eval->batch_stale = false;
}

void
regent_eval_free(struct regent_eval *eval)
{
	if (eval == NULL)
		return;
	end_batch(eval);
	regent_errors_free(eval->errors);
	buf_fini(&eval->printed);
	arena_free(eval->input_arena);
	arena_free(eval->previous_input_arena);
	arena_free(eval->arena);
	mem_free(eval);
}

/* Clears the errors of the last call. */
static void
clear_errors(struct regent_eval *eval)
{
	regent_errors_free(eval->errors);
	eval->errors = NULL;
}

static void
clear_results(struct regent_eval *eval)
{
	clear_errors(eval);
	eval->results = (struct rego_results){ 0 };
	eval->fuel = 0;
	buf_clear(&eval->printed);
	arena_reset(eval->arena);
}

/* Clears the input. Its memory stays valid if the results of the last run may borrow from it. */
static void
clear_input(struct regent_eval *eval)
{
	struct arena *last = eval->input_arena;

	if (eval->is_input_borrowed) {
		eval->input_arena = eval->previous_input_arena;
		eval->previous_input_arena = last;
		eval->is_input_borrowed = false;
	}
	arena_reset(eval->input_arena);
	eval->params.input = VALUE_UNDEF;
}

void
regent_eval_reset(struct regent_eval *eval)
{
	clear_results(eval);
	end_batch(eval);
	clear_input(eval);
	eval->host = (struct rego_host){ 0 };
	eval->params = (struct rego_eval){ .cancel = &eval->cancel, .host = &eval->host };
	eval->has_time = eval->has_seed = eval->in_batch = false;
	atomic_store(&eval->cancel, false);
}

/* -- Settings -- */

enum input_format { INPUT_JSON, INPUT_MSGPACK };

static enum regent_status
read_input(struct regent_eval *eval, enum input_format format, const void *bytes, size_t len)
{
	const struct str encoded = str_from(bytes, len);
	struct value *input = &eval->params.input;
	struct diag diag;
	enum err e;

	clear_errors(eval);
	clear_input(eval);
	if (format == INPUT_JSON)
		e = value_from_json(eval->input_arena, encoded, NULL, input, &diag);
	else
		e = value_from_msgpack(eval->input_arena, encoded, NULL, input, &diag);
	if (e == OK)
		return REGENT_OK;
	errors_export_diag(&diag, NULL, &eval->errors);
	return REGENT_SYNTAX;
}

enum regent_status
regent_eval_set_input_json(struct regent_eval *eval, const char *text, size_t len)
{
	return read_input(eval, INPUT_JSON, text, len);
}

enum regent_status
regent_eval_set_input_msgpack(struct regent_eval *eval, const void *bytes, size_t len)
{
	return read_input(eval, INPUT_MSGPACK, bytes, len);
}

void
regent_eval_set_input(struct regent_eval *eval, struct regent_value input)
{
	eval->params.input = value_in(input);
}

enum regent_status
regent_eval_set_data(struct regent_eval *eval, struct regent_value data)
{
	struct value v = value_in(data);

	if (value_defined(v) && v.tag != VALUE_OBJECT)
		return REGENT_INVALID;
	eval->params.data = v;
	eval->batch_stale = true;
	return REGENT_OK;
}

enum regent_status
regent_eval_set_limits(struct regent_eval *eval, const struct regent_limits *limits)
{
	if (limits->size != sizeof(*limits))
		return REGENT_INVALID;
	eval->params.limits = (struct rego_limits){
		.fuel = limits->fuel, .memory = limits->memory, .depth = limits->depth
	};
	return REGENT_OK;
}

void
regent_eval_set_strict(struct regent_eval *eval, bool strict)
{
	eval->params.strict_errors = strict;
	eval->batch_stale = true;
}

void
regent_eval_set_batch(struct regent_eval *eval, bool batch)
{
	eval->in_batch = batch;
	eval->batch_stale = true;
}

void
regent_eval_set_time(struct regent_eval *eval, int64_t now_ns)
{
	eval->params.now_ns = now_ns;
	eval->has_time = true;
}

void
regent_eval_set_seed(struct regent_eval *eval, uint64_t seed)
{
	eval->params.seed = seed;
	eval->has_seed = true;
}

/* -- Network access -- */

struct regent_net {
	struct arena *arena; /* Holds the host list and this struct. */
	struct fetch *fetch;
};

struct regent_net *
regent_net_new(const char *const *hosts, size_t n)
{
	struct arena *arena = arena_new();
	struct regent_net *net = arena_alloc(arena, sizeof(*net));
	struct value *list = arena_array(arena, n, sizeof(*list));

	for (size_t i = 0; i < n; i++)
		list[i] = value_string_c(arena_strdup(arena, hosts[i]));
	net->arena = arena;
	net->fetch = fetch_new(hosts == NULL ? VALUE_UNDEF : value_array(list, n));
	return net;
}

void
regent_net_free(struct regent_net *net)
{
	if (net == NULL)
		return;
	fetch_free(net->fetch);
	arena_free(net->arena);
}

void
regent_eval_set_net(struct regent_eval *eval, const struct regent_net *net)
{
	eval->host.net = net == NULL ? NULL : fetch_net(net->fetch);
}

/* -- Running -- */

/* Returns the batch for a run of this policy, or NULL outside batch mode. */
static struct rego_batch *
batch_for(struct regent_eval *eval, struct regent_policy *policy)
{
	if (eval->batch_stale || eval->batch_policy != policy)
		end_batch(eval);
	if (eval->in_batch && eval->batch == NULL) {
		eval->batch = rego_batch_new(policy->compiled);
		eval->batch_policy = regent_policy_ref(policy);
	}
	return eval->batch;
}

enum regent_status
regent_eval_run(struct regent_eval *eval, const struct regent_query *query)
{
	struct rego_errors errors = { .arena = eval->arena };
	struct rego_eval params;
	int64_t now = eval->has_time && eval->has_seed ? 0 : clock_wall_ns();
	enum err e;

	clear_results(eval);
	eval->is_input_borrowed = true;
	params = eval->params;
	if (!value_defined(params.data))
		params.data = query->policy->data;
	if (!eval->has_time)
		params.now_ns = now;
	if (!eval->has_seed)
		params.seed = (uint64_t)now;
	/* Capturing print() output prevents memoization of function calls, so
	 * enable it only on request. */
	params.print = query->policy->print ? &eval->printed : NULL;
	params.fuel_used = &eval->fuel;
	params.batch = batch_for(eval, query->policy);
	e = rego_eval(query->prepared, &params, eval->arena, &eval->results, &errors);
	if (e != OK)
		errors_export(&errors, &eval->errors);
	return status_from_err(e);
}

void
regent_eval_cancel(struct regent_eval *eval)
{
	atomic_store_explicit(&eval->cancel, true, memory_order_relaxed);
}

/* -- Results -- */

struct regent_value
regent_eval_result(const struct regent_eval *eval)
{
	return regent_eval_value(eval, 0, 0);
}

size_t
regent_eval_count(const struct regent_eval *eval)
{
	return eval->results.n;
}

struct regent_value
regent_eval_value(const struct regent_eval *eval, size_t i, size_t expr)
{
	if (i >= eval->results.n || expr >= eval->results.list[i].n_exprs)
		return regent_value_undefined();
	return value_out(eval->results.list[i].exprs[expr]);
}

struct regent_value
regent_eval_bindings(const struct regent_eval *eval, size_t i)
{
	if (i >= eval->results.n)
		return regent_value_undefined();
	return value_out(eval->results.list[i].bindings);
}

const struct regent_errors *
regent_eval_errors(const struct regent_eval *eval)
{
	return eval->errors;
}

const char *
regent_eval_printed(const struct regent_eval *eval)
{
	return eval->printed.len == 0 ? "" : buf_cstr((struct buf *)&eval->printed);
}

uint64_t
regent_eval_fuel(const struct regent_eval *eval)
{
	return eval->fuel;
}

struct regent_memory *
regent_eval_memory(struct regent_eval *eval)
{
	return memory_from_arena(eval->arena);
}
