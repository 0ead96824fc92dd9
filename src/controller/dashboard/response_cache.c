/* Short-lived cache for dashboard responses.
 *
 * Many browsers poll for the same data. A response is built once and reused for
 * CACHE_TTL_MS by all callers who may see the same regions. Nothing is computed
 * while no client asks. */
#include "controller/dashboard/internal.h"

enum {
	CACHE_TTL_MS = 900,
	CACHE_ENTRIES = 32,
	OVERRIDES_MAX = 1000,
};

struct kept { /* an answer */
	char *what; /* the question, and who may see what is in it */
	int64_t made_ns;
	struct arena *arena;
	struct value value;
};

struct response_cache {
	struct kept kept[CACHE_ENTRIES];
	int64_t held_ns; /* when these were read: */
	struct arena *arena;
	struct value held;
};

struct str
region_from_key(struct str key)
{
	ptrdiff_t slash = str_find(key, STR("/"), 0);

	return slash < 0 ? key : str_from(key.p, (size_t)slash);
}

bool
region_filter_allows(void *data, struct str region)
{
	struct region_filter *sight = data;
	int role = STATE_NOTHING;

	return sight->who.len == 0 || (state_may(sight->view, sight->who,
	    region, &role, NULL) == OK && role != STATE_NOTHING);
}

/* The place of the answer: what was there is of the same question, or the oldest. */
static struct kept *
kept_of(struct response_cache *board, struct str what)
{
	struct kept *oldest = &board->kept[0];

	for (size_t i = 0; i < CACHE_ENTRIES; i++) {
		struct kept *kept = &board->kept[i];

		if (kept->what != NULL && str_eq_c(what, kept->what))
			return kept;
		if (kept->made_ns < oldest->made_ns)
			oldest = kept;
	}
	arena_free(oldest->arena);
	mem_free(oldest->what);
	*oldest = (struct kept){ .what = mem_memdup0(what.p, what.len) };
	return oldest;
}

void
response_cache_clear(struct dashboard *dashboard)
{
	struct response_cache *cache = dashboard->cache;

	if (cache == NULL)
		return;
	for (size_t i = 0; i < CACHE_ENTRIES; i++) {
		arena_free(cache->kept[i].arena);
		mem_free(cache->kept[i].what);
	}
	arena_free(cache->arena);
	mem_free(cache);
	dashboard->cache = NULL;
}

static bool
is_fresh(int64_t made_ns)
{
	return made_ns != 0 &&
	    clock_mono_ns() - made_ns < CACHE_TTL_MS * NS_PER_MS;
}

/* What operators hold is known to no tick until the next one. */
static enum err
held_renew(struct dashboard *dashboard, struct state_view *view,
    struct diag *diag)
{
	const struct state_list_query query = { .limit = OVERRIDES_MAX };
	struct response_cache *board = dashboard->cache;
	enum err e;

	if (is_fresh(board->held_ns))
		return OK;
	arena_free(board->arena);
	board->arena = arena_new();
	board->held = VALUE_UNDEF;
	e = state_list(view, STATE_TABLE_HELD, &query, board->arena,
	    &board->held, diag);
	seen_hold(dashboard->seen, board->held);
	board->held_ns = e == OK ? clock_mono_ns() : 0;
	return e;
}

static enum err
make(struct kept *kept, struct response_ctx *ctx, response_build_fn *fn,
    struct diag *diag)
{
	enum err e;

	arena_free(kept->arena);
	kept->arena = ctx->arena = arena_new();
	kept->made_ns = 0;
	e = held_renew(ctx->dashboard, ctx->sight.view, diag);
	ctx->overrides = ctx->dashboard->cache->held;
	if (!cluster_is_leader(replica_cluster(ctx->dashboard->replica)))
		seen_clear(ctx->dashboard->seen); /* it is of when this one led */
	seen_show(ctx->dashboard->seen, region_filter_allows, &ctx->sight);
	if (e == OK)
		e = fn(ctx, &kept->value, diag);
	if (e == OK)
		kept->made_ns = clock_mono_ns();
	return e;
}

/* What is asked, and which regions are seen: whoever has roles in the same ones gets
 * the same answer. */
static enum err
question_of(struct response_ctx *ctx, struct buf *ret, struct diag *diag)
{
	struct request *request = ctx->request;
	struct value names = value_array(NULL, 0);
	enum err e = OK;

	buf_printf(ret, "%s ", request->command->name);
	value_to_json(request->args, JSON_COMPACT, ret);
	if (ctx->sight.who.len == 0)
		return OK;
	e = state_regions(ctx->sight.view, request->arena, &names, diag);
	buf_add_c(ret,
	    region_filter_allows(&ctx->sight, STR("*")) ? " of *" : " of");
	for (uint32_t i = 0; e == OK && i < names.len; i++)
		if (region_filter_allows(&ctx->sight,
			value_str(names.items[i])))
			buf_printf(ret, " " STR_FMT,
			    STR_ARG(value_str(names.items[i])));
	return e;
}

void
response_cache_serve(struct request *request, response_build_fn *fn,
    const struct history_steps *older)
{
	struct response_ctx ctx = { .request = request,
		.dashboard = get_dashboard(request),
		.older = older,
		.sight = { request_view(request),
		    request->rbac_enforced ? request->principal : STR("") },
		.now_s = clock_wall_ns() / NS_PER_S };
	struct buf question = { 0 };
	struct diag diag = { 0 };
	struct kept *kept = NULL;
	enum err e;

	if (ctx.sight.view == NULL)
		return;
	if (get_dashboard(request)->cache == NULL)
		get_dashboard(request)->cache =
		    mem_zalloc(sizeof(*get_dashboard(request)->cache));
	e = question_of(&ctx, &question, &diag);
	if (e == OK)
		kept = kept_of(get_dashboard(request)->cache,
		    buf_str(&question));
	if (e == OK && !is_fresh(kept->made_ns))
		e = make(kept, &ctx, fn, &diag);
	buf_fini(&question);
	state_view_close(ctx.sight.view);
	if (e == OK)
		request_done(request, kept->value, 0);
	else
		request_fail_diag(request, &diag);
}

/* The object's row, where it is still there. */
void
read_object_row(struct response_ctx *ctx, const struct seen_object *object,
    struct row_target *ret_target, struct row_circuit *ret_circuit)
{
	struct value row = VALUE_UNDEF;
	bool circuit = object->kind == ROW_CIRCUIT;

	if (state_get(ctx->sight.view, circuit ? STATE_TABLE_CIRCUIT :
	    STATE_TABLE_TARGET, str_from_c(object->key), ctx->arena, &row,
	    NULL) != OK)
		row = VALUE_UNDEF;
	row_circuit_read(circuit ? row : VALUE_UNDEF, ret_circuit);
	row_target_read(circuit ? VALUE_UNDEF : row, ret_target);
}
