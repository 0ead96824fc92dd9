/* Inside of opa: a world, and a request with what becomes its answer. */
#pragma once

#include <pthread.h>

#include "opa/server/opa.h"
#include "rego/tool.h"

enum { OPA_ID_SIZE = 37 }; /* of a UUID as text, and its end */

/* -- worlds ----------------------------------------------------------------- */

/* Memory that worlds share: that of the parts, and of each write since. */
struct held {
	atomic_uint refs;
	struct arena *arena; /* NULL = the owner's */
	void (*release)(void *owner);
	void *owner;
	struct held *below; /* what it borrows from */
	unsigned depth; /* of those below */
};

struct world {
	atomic_uint refs;
	struct held *held;
	const struct rego_source *sources; /* by name */
	size_t n_sources;
	struct value data; /* an object */
	const struct opa_bundle *bundles;
	size_t n_bundles;
	bool waits;
	struct rego_policy *policy;
	/* Of a world that was loaded; changes leave it behind. */
	const struct rego_steady *steady;
	struct rego_steady *own_steady; /* the same, or NULL */
	pthread_mutex_t tracing; /* of `traced`, which takes long to compile */
	struct rego_policy *traced; /* the same for explanations; NULL = not yet */
	pthread_mutex_t lock; /* of what follows */
	struct arena *arena; /* of the queries' texts */
	struct map queries; /* prepared ones, by their texts */
};

struct opa {
	struct opa_config config;
	char id[OPA_ID_SIZE]; /* of this process */
	pthread_mutex_t lock; /* of `now` */
	struct world *now;
	pthread_mutex_t writing; /* held by who makes the next one */
	unsigned skips; /* so many questions are not tried quickly */
};

/* What the next world is made of: that of now, but for what is set. */
struct change {
	struct arena *arena; /* the change's own, taken */
	const struct rego_source *sources;
	size_t n_sources;
	struct value data;
	struct rego_policy *policy; /* taken; NULL = as it is */
};

struct world *world_now(struct opa *opa);
void world_unref(struct world *world);
/* Puts another in the place of `world`, which is that of now. */
void world_change(struct opa *opa, const struct world *world,
    const struct change *change);
/* The options for compiling over `data`. */
struct rego_options world_options(struct value data);
/* Its policy; with options->trace one that tells of its evaluation. */
MUST_CHECK enum err world_policy(struct world *world,
    const struct rego_options *options, struct rego_policy **ret,
    struct rego_errors *errors);
/* One that it keeps, or NULL. */
struct rego_query *world_find(struct world *world, struct str text);
/* A query of it. `*kept` says whether it may be one that the world keeps, and then
 * whether it is; who gets another frees it. */
MUST_CHECK enum err world_prepare(struct world *world, struct str text,
    const struct rego_options *options, bool *kept, struct rego_query **ret,
    struct rego_errors *errors);

/* -- an exchange ------------------------------------------------------------ */

struct param {
	struct str name, value;
};

struct exchange {
	struct opa *opa;
	struct world *world; /* that of now when it began */
	const struct opa_request *request;
	struct opa_answer *answer;
	const atomic_bool *cancel;
	struct arena *arena;
	size_t body_max; /* bytes, unpacked */
	/* As it was sent, but without empty parts; behind the route's, once that is
	 * found. */
	struct str path;
	VEC(struct param) params;
	struct stopwatch watch;
	int64_t began_ns;
	char id[OPA_ID_SIZE]; /* of the decision, once it was asked for */
	struct value error; /* that was answered, for the decision log; or UNDEF */
	struct buf json; /* the answer's members so far */
	bool judged; /* by data.system.authz */
	bool quick; /* what takes long is left to others */
	bool left; /* so it was: there is no answer */
};

/* Without %XX, and with `plus` without '+' for blanks. False, and as it is, where
 * that is wrong. */
bool ask_unescape(struct arena *arena, struct str text, bool plus,
    struct str *ret);
/* What stands before the byte, which is taken off with it. */
struct str ask_cut(struct str *rest, char at);
void ask_read_params(struct exchange *x, struct str query);
/* The last of that name, or NULL. */
const struct str *ask_param(const struct exchange *x, const char *name);
bool ask_flag(const struct exchange *x, const char *name);
enum trace_mode ask_explain(const struct exchange *x);
/* "" without one. */
struct str ask_header(const struct opa_request *request, const char *name);
/* The parts of a path, decoded. False where one has a wrong escape. */
struct parts {
	VEC(struct str) list;
};
bool ask_parts(struct arena *arena, struct str path, struct parts *ret);
/* The body, unpacked where it is packed. */
MUST_CHECK enum err ask_body(struct exchange *x, struct str *ret,
    struct diag *diag);
/* The same as a value, of JSON or YAML; UNDEF where it is empty. */
MUST_CHECK enum err ask_document(struct exchange *x, struct value *ret,
    struct diag *diag);
/* A member of it, or NULL. As in Go, whose clients count on that, "Input" is "input" too:
 * unless a policy has judged the body, which would not have seen it so. */
const struct value *ask_member(const struct exchange *x, struct value object,
    const char *name);

/* Begins a member of the answer's object; its value is appended to x->json. */
void reply_member(struct exchange *x, const char *name);
void reply_text(struct exchange *x, const char *name, struct str text);
void reply_value(struct exchange *x, const char *name, struct value v);
/* A new UUID. */
void reply_make_id(char id[OPA_ID_SIZE]);
/* The decision's. */
const char *reply_id(struct exchange *x);
void reply_metrics(struct exchange *x);
/* Answers 200 with the members; or the value that was appended alone. */
void reply_object(struct exchange *x);
void reply_json(struct exchange *x);
/* Answers with no body. */
void reply_status(struct exchange *x, unsigned status);
/* Answers with an error as OPA has them; `errors` (NULL = none) are its list. */
void reply_fail(struct exchange *x, unsigned status, const char *code,
    const struct rego_errors *errors, const char *fmt, ...) PRINTF_LIKE(5, 6);
/* The same of errors as one text. */
void reply_fail_text(struct exchange *x, unsigned status, const char *code,
    const struct rego_errors *errors);

/* -- evaluating ------------------------------------------------------------- */

/* The labels of the rules that held, each set of them once. */
struct labels {
	struct rego_trace sink;
	const struct rego_trace *next; /* who is told as well, or NULL */
	struct arena *arena;
	const struct rego_query *query;
	struct map seen; /* rules, by their addresses */
	VEC(struct value) list;
};

/* In place: it becomes the trace of `eval`, an evaluation of `query`. */
void labels_init(struct labels *labels, struct arena *arena,
    const struct rego_query *query, struct rego_eval *eval);
void labels_fini(struct labels *labels); /* zeroed is fine */
/* "rule_labels", where there are any. */
void labels_tell(struct exchange *x, const struct labels *labels);

struct ask {
	struct str query;
	struct value input;
	bool strict; /* errors of builtins end it */
	bool adhoc; /* a client's own, so what is wrong in it is his */
	bool plain; /* nobody wants it explained or measured */
	const struct tool_unknowns *unknowns; /* NULL = all is known */
	/* Filled. */
	struct rego_results results;
	struct tool_rest rest; /* instead of these, where something is unknown */
	struct rego_query *prepared;
	bool kept; /* by the world */
	bool hit; /* it was prepared before */
	bool unread; /* it cannot be parsed, and was no question */
	bool explained;
	struct trace_log log;
	struct labels labels;
};

/* Why queries that clients write may ask no other machine: they would do so in the
 * server's name. */
#define ASK_OFFLINE "unsafe built-in function calls in expression"

/* Bytes that an evaluation may use, and its answer as well. */
size_t ask_room(const struct exchange *x);
/* False where it answered with an error, or left it to others. */
bool ask_run(struct exchange *x, struct ask *ask);
void ask_fini(struct ask *ask);
/* "explanation", where it is wanted. */
void ask_tell(struct exchange *x, const struct ask *ask);
/* The query for the document at a path: data["a"][0]. NULL and an answer where it
 * cannot be one; `shown` (or NULL) gets it as people write it. */
bool ask_path_query(struct exchange *x, struct str path, struct str *ret,
    struct str *shown);

/* -- the decision log ------------------------------------------------------- */

/* Logs it, if anybody wants to know. After the answer: it takes the exchange's metrics. */
void event_log(struct exchange *x, const struct opa_decision *decision);
/* What an event tells of an answer that is an error: all that were found in a query, the
 * one that ended an evaluation, or else the answer's own code and message. */
struct value event_error(const struct exchange *x, const char *code,
    struct str message, const struct rego_errors *errors);
/* Erases from the event, and replaces, what the rules say (event.c). ERR_INVAL where one
 * is wrong. */
MUST_CHECK enum err mask_event(struct arena *arena, struct value rules,
    struct value *event, struct diag *diag);

/* -- what is asked for ------------------------------------------------------ */

typedef void exchange_fn(struct exchange *x);
exchange_fn data_get, data_post, data_webhook, data_default;
exchange_fn write_put, write_patch, write_delete;
exchange_fn policies_list, policies_get, policies_put, policies_delete;
exchange_fn query_get, query_post;
exchange_fn compile_post, filter_post;
/* compile.c: a member that is an array of texts, or is not there: then *ret stays. */
MUST_CHECK enum err compile_texts(struct exchange *x, struct value object,
    const char *name, const char *const **ret, size_t *ret_n,
    struct diag *diag);
/* The members of a request's body that ask for something; UNDEF without input. */
MUST_CHECK enum err query_read(struct exchange *x, struct value *ret_body,
    struct str *ret_query, struct value *ret_input, struct diag *diag);
exchange_fn about_health, about_health_rule, about_config, about_status,
    about_index;

/* May this request be answered? If not, it is. */
bool authz_allows(struct exchange *x);
/* Is the path a bundle's? Then it answered. */
bool write_is_owned(struct exchange *x, const struct parts *path);
