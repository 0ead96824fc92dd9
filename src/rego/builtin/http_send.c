/* The engine's side of http.send and net.lookup_ip_addr: validates the request,
 * calls the host (struct rego_net) and converts the response. Without a host
 * the call ends the evaluation, so that a policy cannot mistake it for a
 * response or a failed request.
 *
 * Results are memoized, so equal requests in one evaluation get equal results. */
#include <strings.h>

#include "rego/builtin/eval_cache.h"
#include "rego/builtin/host_interface.h"
#include "rego/builtin/helpers.h"

/* The valid request parameters, sorted. */
static const char *const parameters[] = { "body", "cache", "cache_ignored_headers", "caching_mode",
	"enable_redirect", "force_cache", "force_cache_duration_seconds", "force_json_decode",
	"force_yaml_decode", "headers", "max_retry_attempts", "method", "raise_error", "raw_body",
	"timeout", "tls_ca_cert", "tls_ca_cert_env_variable", "tls_ca_cert_file", "tls_client_cert",
	"tls_client_cert_env_variable", "tls_client_cert_file", "tls_client_key",
	"tls_client_key_env_variable", "tls_client_key_file", "tls_insecure_skip_verify",
	"tls_server_name", "tls_use_system_certs", "url" };

static bool
is_parameter(struct value key)
{
	for (size_t i = 0; i < ARRAY_LEN(parameters); i++)
		if (key.tag == VALUE_STRING && str_eq_c(value_str(key), parameters[i]))
			return true;
	return false;
}

enum builtin_status
http_check_request(struct builtin_ctx *ctx, struct value request)
{
	static const char *const required[] = { "method", "url" };
	struct value missing[ARRAY_LEN(required)];
	struct value *unknown = builtin_items(ctx, request.len);
	size_t n = 0;

	if (unknown == NULL)
		return builtin_memory_exceeded(ctx);
	for (size_t i = 0; i < request.len; i++)
		if (!is_parameter(request.pairs[i].key))
			unknown[n++] = request.pairs[i].key;
	if (n > 0)
		return builtin_fields_fail(ctx, 1, "invalid request", unknown, n);
	for (size_t i = 0; i < ARRAY_LEN(required); i++)
		if (value_object_get_c(request, required[i]) == NULL)
			missing[n++] = value_string_c(required[i]);
	return n > 0 ? builtin_fields_fail(ctx, 1, "missing required request", missing, n) :
		       BUILTIN_OK;
}

/* -- memoization -- */

typedef enum err net_call_fn(struct builtin_ctx *ctx, const struct rego_host_call *call,
    struct value *ret);

struct rego_net_memo_entry {
	const struct rego_net_memo_entry *previous;
	struct value key; /* a request object, a host name, or an array of digests */
	struct value result;
	enum err e; /* OK, or the error whose message is `text` */
	const char *text;
};

static struct value
memo_copy(const struct builtin_ctx *ctx, const struct rego_net_memo *memo, struct value v)
{
	return memo->arena == ctx->arena ? v : value_copy(memo->arena, v);
}

static const struct rego_net_memo_entry *
memo_find(const struct rego_net_memo *memo, struct value key)
{
	const struct rego_net_memo_entry *entry = memo->last;

	while (entry != NULL && !value_eq(entry->key, key))
		entry = entry->previous;
	return entry;
}

void
builtin_memoize_signature(struct builtin_ctx *ctx, struct str jwk, struct str text,
    struct buf *signature)
{
	char digests[2][SHA256_HEX_SIZE];
	struct value parts[2], key;
	const struct rego_net_memo_entry *entry;
	struct rego_net_memo_entry next;
	struct rego_net_memo *memo;

	if (ctx->host == NULL || ctx->host->net == NULL || ctx->host->net_memo == NULL)
		return;
	memo = ctx->host->net_memo;
	sha256_hex(text.p, text.len, digests[0]);
	sha256_hex(jwk.p, jwk.len, digests[1]);
	parts[0] = value_string_c(digests[0]);
	parts[1] = value_string_c(digests[1]);
	key = value_array(parts, ARRAY_LEN(parts));
	entry = memo_find(memo, key);
	if (entry != NULL) {
		buf_clear(signature);
		buf_add_str(signature, value_str(entry->result));
		return;
	}
	next = (struct rego_net_memo_entry){ .previous = memo->last,
		.key = value_copy(memo->arena, key),
		.result = value_copy(memo->arena, value_string(buf_str(signature))) };
	memo->last = arena_memdup(memo->arena, &next, sizeof(next));
}

/* Returns the memoized result for `key`, or calls `perform` and memoizes its
 * result. An error is in ctx->diag. */
static enum builtin_status
call_memoized(struct builtin_ctx *ctx, net_call_fn *perform, const struct value *args,
    struct value key, struct value *ret)
{
	struct builtin_cache *cache = builtin_get_cache(ctx);
	struct rego_net_memo *memo = ctx->host->net_memo;
	struct rego_host_call call = builtin_host_call(ctx, args);
	const struct rego_net_memo_entry *entry;
	struct rego_net_memo_entry *next;

	if (memo == NULL) {
		cache->net_memo.arena = ctx->arena;
		memo = &cache->net_memo;
	}
	entry = memo_find(memo, key);
	if (entry == NULL) {
		enum err e = perform(ctx, &call, ret);

		if (e == ERR_CANCELLED || e == ERR_LIMIT) {
			(void)ctx->spend(ctx, 0); /* records a cancellation */
			return BUILTIN_HALT;
		}
		next = arena_alloc(memo->arena, sizeof(*next));
		*next = (struct rego_net_memo_entry){ .previous = memo->last,
			.key = memo_copy(ctx, memo, key),
			.e = e,
			.text = arena_strdup(memo->arena, ctx->diag.text) };
		if (e == OK)
			next->result = memo_copy(ctx, memo, *ret);
		entry = memo->last = next;
	}
	if (entry->e != OK) {
		(void)err_set(&ctx->diag, entry->e, "%s", entry->text);
		return BUILTIN_ERROR;
	}
	*ret = entry->result;
	return BUILTIN_OK;
}

/* Returns true if the host provides network access. Otherwise records an error. */
static bool
require_network(struct builtin_ctx *ctx)
{
	if (ctx->host != NULL && ctx->host->net != NULL)
		return true;
	(void)err_set(&ctx->diag, ERR_UNSUPPORTED,
	    "network access is not available in this evaluation");
	return false;
}

/* -- response object -- */

struct header_values {
	struct value name;
	VEC(struct value) list;
};

/* Converts the headers to an object such as {"x-name": ["one", "two"]}. */
static struct value
headers_value(struct arena *arena, const struct rego_reply *reply)
{
	struct header_values *all = arena_array(arena, reply->n_headers, sizeof(*all));
	struct value_pair *pairs;
	struct map by_name = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < reply->n_headers; i++) {
		struct str name = reply->headers[i].name;
		char *low = arena_strndup(arena, name.p, name.len);
		struct header_values *at;

		for (size_t k = 0; k < name.len; k++)
			if (low[k] >= 'A' && low[k] <= 'Z')
				low[k] += 'a' - 'A';
		at = map_get(&by_name, str_from(low, name.len));
		if (at == NULL) {
			at = &all[n++];
			*at = (struct header_values){
				.name = value_string(utf8_to_valid(arena, str_from(low, name.len)))
			};
			(void)map_put(&by_name, str_from(low, name.len), at);
		}
		avec_push(arena, &at->list,
		    value_string(utf8_to_valid(arena, reply->headers[i].value)));
	}
	map_fini(&by_name);
	pairs = arena_array(arena, n, sizeof(*pairs));
	for (size_t i = 0; i < n; i++)
		pairs[i] = (struct value_pair){ all[i].name,
			value_array(all[i].list.items, all[i].list.n) };
	return value_object_from(pairs, n);
}

/* Returns the media type without parameters, or "". */
static struct str
content_type(const struct rego_reply *reply)
{
	for (size_t i = 0; i < reply->n_headers; i++) {
		struct str name = reply->headers[i].name;
		struct str value = reply->headers[i].value;
		const char *end;

		if (name.len != strlen("content-type") ||
		    strncasecmp(name.p, "content-type", name.len) != 0)
			continue;
		end = memchr(value.p, ';', value.len);
		if (end != NULL)
			value.len = (size_t)(end - value.p);
		while (value.len > 0 && value.p[value.len - 1] == ' ')
			value.len--;
		return value;
	}
	return STR("");
}

static bool
is_flag_set(struct value request, const char *name)
{
	const struct value *v = value_object_get_c(request, name);

	return v != NULL && v->tag == VALUE_TRUE;
}

/* Decodes a JSON or YAML body. Any other body, or one that fails to parse,
 * becomes null. */
static enum builtin_status
body_value(struct builtin_ctx *ctx, struct value request, const struct rego_reply *reply,
    struct value raw, struct value *ret)
{
	struct str type = content_type(reply);
	enum builtin_status status;

	*ret = VALUE_NIL;
	if (is_flag_set(request, "force_json_decode") || str_eq_c(type, "application/json") ||
	    (str_starts_with(type, STR("application/")) && str_ends_with(type, STR("+json"))))
		status = builtin_json_unmarshal(ctx, &raw, ret);
	else if (is_flag_set(request, "force_yaml_decode") || str_eq_c(type, "application/yaml") ||
	    str_eq_c(type, "application/x-yaml"))
		status = builtin_yaml_unmarshal(ctx, &raw, ret);
	else
		return BUILTIN_OK;
	if (status != BUILTIN_ERROR)
		return status;
	ctx->diag = (struct diag){ 0 };
	*ret = VALUE_NIL;
	return BUILTIN_OK;
}

static enum err
send(struct builtin_ctx *ctx, const struct rego_host_call *call, struct value *ret)
{
	const struct rego_net *net = ctx->host->net;
	struct rego_reply reply;
	struct value body, raw;
	struct value_pair *pairs;
	enum err e = net->send(net->ctx, call, &reply, &ctx->diag);

	if (e != OK)
		return e;
	raw = value_string(utf8_to_valid(ctx->arena, reply.body));
	if (body_value(ctx, call->args[0], &reply, raw, &body) != BUILTIN_OK)
		return ERR_LIMIT;
	pairs = arena_array(ctx->arena, 5, sizeof(*pairs));
	pairs[0] = (struct value_pair){ value_string_c("body"), body };
	pairs[1] = (struct value_pair){ value_string_c("headers"),
		headers_value(ctx->arena, &reply) };
	pairs[2] = (struct value_pair){ value_string_c("raw_body"), raw };
	pairs[3] = (struct value_pair){ value_string_c("status"),
		value_string(utf8_to_valid(ctx->arena, reply.reason)) };
	pairs[4] = (struct value_pair){ value_string_c("status_code"), value_int(reply.status) };
	*ret = value_object_from(pairs, 5);
	return OK;
}

/* -- http.send -------------------------------------------------------------- */

/* Builds the cache key: the request without the headers listed in
 * cache_ignored_headers. */
static enum builtin_status
request_key(struct builtin_ctx *ctx, struct value request, struct value *ret)
{
	const struct value *ignored = value_object_get_c(request, "cache_ignored_headers");
	const struct value *headers = value_object_get_c(request, "headers");
	struct value_pair *kept;
	size_t n = 0;

	*ret = value_object_with(ctx->arena, request, value_string_c("cache_ignored_headers"),
	    VALUE_NIL);
	if (ignored == NULL || headers == NULL || headers->tag != VALUE_OBJECT)
		return BUILTIN_OK;
	for (size_t i = 0; ignored->tag == VALUE_ARRAY && i < ignored->len; i++)
		n += ignored->items[i].tag == VALUE_STRING;
	if (ignored->tag != VALUE_ARRAY || n != ignored->len)
		return builtin_fail(ctx, "cache_ignored_headers must be an array of strings");
	kept = builtin_pairs(ctx, headers->len);
	if (kept == NULL)
		return builtin_memory_exceeded(ctx);
	n = 0;
	for (size_t i = 0; i < headers->len; i++) {
		size_t k = 0;

		while (k < ignored->len && !value_eq(headers->pairs[i].key, ignored->items[k]))
			k++;
		if (k == ignored->len)
			kept[n++] = headers->pairs[i];
	}
	*ret = value_object_with(ctx->arena, *ret, value_string_c("headers"),
	    value_object_sorted(kept, n));
	return BUILTIN_OK;
}

/* Converts the error to a response object, for `raise_error: false`. */
static struct value
error_value(struct builtin_ctx *ctx, enum builtin_status status)
{
	bool network = ctx->diag.code == ERR_IO || ctx->diag.code == ERR_TIMEOUT;
	struct value_pair error[] = {
		{ value_string_c("code"),
		    value_string_c(network ? "eval_http_send_network_error" :
					     "eval_http_send_internal_error") },
		{ value_string_c("message"),
		    value_string_c(arena_printf(ctx->arena, "%s%s",
			network				 ? "" :
			    status == BUILTIN_TYPE_ERROR ? "eval_type_error: http.send: " :
							   "eval_builtin_error: http.send: ",
			ctx->diag.text)) },
	};
	struct value_pair all[] = {
		{ value_string_c("error"),
		    value_object_sorted(arena_memdup(ctx->arena, error, sizeof(error)), 2) },
		{ value_string_c("status_code"), value_int(0) },
	};

	return value_object_sorted(arena_memdup(ctx->arena, all, sizeof(all)), 2);
}

enum builtin_status
builtin_http_send(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	const struct value *raise = value_object_get_c(args[0], "raise_error");
	struct value host_args[2] = { args[0], VALUE_UNDEF };
	enum builtin_status status;

	if (raise != NULL && !value_is_bool(*raise))
		return builtin_fail(ctx, "invalid value for raise_error field");
	status = http_check_request(ctx, args[0]);
	if (status == BUILTIN_OK)
		status = request_key(ctx, args[0], &host_args[1]);
	if (status == BUILTIN_OK && !require_network(ctx))
		return BUILTIN_HALT;
	if (status == BUILTIN_OK)
		status = call_memoized(ctx, send, host_args, host_args[1], ret);
	if ((status != BUILTIN_ERROR && status != BUILTIN_TYPE_ERROR) || raise == NULL ||
	    raise->tag == VALUE_TRUE)
		return status;
	*ret = error_value(ctx, status);
	return BUILTIN_OK;
}

/* -- net.lookup_ip_addr ----------------------------------------------------- */

static enum err
addresses(struct builtin_ctx *ctx, const struct rego_host_call *call, struct value *ret)
{
	const struct rego_net *net = ctx->host->net;

	return net->addresses(net->ctx, call, ret, &ctx->diag);
}

enum builtin_status
builtin_net_addresses(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return require_network(ctx) ? call_memoized(ctx, addresses, args, args[0], ret) :
				      BUILTIN_HALT;
}
