/* Matches the tick at which a size was cut with the times of the stored rows. */
#include "controller/health/authors.h"

#include "api/catalog.h"
#include "base/scope.h"

enum { CHANGES_MAX = 3 }; /* that are named for one cut */

struct search {
	const struct health_scan *scan;
	struct arena *arena;
	int64_t from_ns, to_ns;
	struct author found;
	unsigned n_found;
};

/* Returns the author of a change in `scope`. A team does not see the users of outer scopes. */
static struct author
make_author(struct arena *arena, struct scope scope, struct str user, const char *what,
    int64_t time_ns)
{
	struct author author = { .region = scope.region };
	char time[RFC3339_MAX];

	clock_format_rfc3339(time_ns - time_ns % NS_PER_S, time);
	author.action = arena_printf(arena, "%s at %s", what, time);
	if (user.len != 0 && scope_level(scope) == LEVEL_NAMESPACE)
		author.action = arena_printf(arena, "%s by " STR_FMT, author.action, STR_ARG(user));
	else if (user.len != 0)
		author.secret = arena_printf(arena, " The change was made by " STR_FMT ".",
		    STR_ARG(user));
	return author;
}

static struct row_target
read_target(const struct health_scan *scan, const struct status_object *target)
{
	struct value row = VALUE_UNDEF;
	struct row_target ret;

	(void)state_get(scan->view, STATE_TABLE_TARGET, str_from_c(target->key), scan->arena, &row,
	    NULL);
	row_target_read(row, &ret);
	return ret;
}

static struct author
describe_override(struct arena *arena, const struct status_object *target,
    const struct row_override *override)
{
	struct author author = make_author(arena, scope_parse(str_from_c(target->key)),
	    override->user,
	    override->kind == ROW_OVERRIDE_PAUSE ? "it was paused" : "it was overridden",
	    override->time);

	author.remedy = override->from_spec ?
	    "Remove paused from the spec." :
	    arena_printf(arena, "End the override with regent target release %s.", target->key);
	return author;
}

struct author
author_of_override(const struct health_scan *scan, const struct status_object *target,
    struct arena *arena)
{
	struct author author = { 0 };
	struct row_target row;

	if (!target->facts.spec.overridden)
		return author;
	row = read_target(scan, target);
	if (row.stop.known) {
		author = make_author(arena, scope_parse(str_from_c(target->key)), row.stop.user,
		    "an emergency stop was begun", row.stop.time);
		author.remedy = "End the emergency stop, or set the size by hand.";
	} else if (row.override.known) {
		author = describe_override(arena, target, &row.override);
	}
	return author;
}

static bool
is_in_time(const struct search *s, int64_t time_ns)
{
	return time_ns >= s->from_ns && time_ns <= s->to_ns;
}

static void
add_author(struct search *s, struct author author, const char *remedy, bool is_shared)
{
	struct author *found = &s->found;

	if (s->n_found++ == 0) {
		*found = author;
		found->remedy = remedy;
		found->is_shared = is_shared;
		return;
	}
	if (s->n_found <= CHANGES_MAX)
		found->action = arena_printf(s->arena, "%s, or because %s", found->action,
		    author.action);
	found->remedy =
	    "Undo the change that is at fault. regent audit lists them with their authors.";
	found->secret = NULL;
	found->is_shared &= is_shared;
}

static void
search_bundle(struct search *s, struct scope scope)
{
	struct arena *arena = s->arena;
	struct value row = VALUE_UNDEF;
	struct row_active active;
	const char *what;
	bool is_promoted;

	(void)state_get_in_scope(s->scan->view, STATE_TABLE_ACTIVE, scope, STR(""), s->scan->arena,
	    &row, NULL);
	row_active_read(row, &active);
	if (!active.known || !is_in_time(s, active.time))
		return;
	what = arena_printf(arena, "version %llu of the bundle of %s was activated",
	    (unsigned long long)active.version, scope_text(arena, scope));
	/* The leader promotes a version, on behalf of the user who has started its rollout. */
	is_promoted = active.rollout.phase == ROW_DONE && active.rollout.version == active.version;
	add_author(s,
	    make_author(arena, scope, is_promoted ? active.rollout.user : active.user, what,
		active.time),
	    arena_printf(arena, "Correct the rules, or undo that with regent bundle rollback %s.",
		scope_flags(arena, scope)),
	    true);
}

static void
search_documents(struct search *s, struct scope reader, enum scope_level level)
{
	const struct scope scope = scope_outer(reader, level);
	const struct state_list_query query = { .region = scope.region, .space = scope.namespace };
	struct arena *arena = s->arena;
	struct value rows = value_array(NULL, 0);

	(void)state_list(s->scan->view, STATE_TABLE_DATA, &query, s->scan->arena, &rows, NULL);
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_document row;
		const char *path, *what;
		struct author author;

		row_document_read(rows.items[i], &row);
		if (!is_in_time(s, row.time))
			continue;
		/* A team may not know the name of a document that only outer rules can read. */
		path = document_is_readable(reader, scope, row.path) ?
		    arena_strndup(arena, row.path.p, row.path.len) :
		    NULL;
		what = arena_printf(arena, "%s%s of %s was changed",
		    path != NULL ? "the document " : "a document", path != NULL ? path : "",
		    scope_text(arena, scope));
		author = make_author(arena, scope, row.user, what, row.time);
		if (path == NULL)
			author.secret = arena_printf(arena,
			    "%s To undo it, run regent data rollback " STR_FMT " %s.",
			    author.secret != NULL ? author.secret : "", STR_ARG(row.path),
			    scope_flags(arena, scope));
		add_author(s, author,
		    path == NULL ? "Correct that document, or ask its author to." :
				   arena_printf(arena,
				       "Correct it, or undo that with regent data rollback %s %s.",
				       path, scope_flags(arena, scope)),
		    true);
	}
}

struct author
author_of_cut(const struct health_scan *scan, const struct status_object *target,
    struct arena *arena)
{
	/* A tick is evaluated some seconds after its nominal time, and its bundles are compiled. */
	const int64_t margin_s = health_tick_s(scan), cut_s = target->diagnosis.cut_s;
	struct search s = { .scan = scan,
		.arena = arena,
		.from_ns = (cut_s - 2 * margin_s) * NS_PER_S,
		.to_ns = (cut_s + margin_s) * NS_PER_S };
	const struct scope scope = scope_parse(str_from_c(target->key));
	const struct row_target row = read_target(scan, target);

	if (row.override.known && is_in_time(&s, row.override.time))
		return describe_override(arena, target, &row.override);
	for (int level = 0; level < SCOPE_LEVELS; level++)
		search_bundle(&s, scope_outer(scope, (enum scope_level)level));
	if (is_in_time(&s, row.changed.time))
		add_author(&s,
		    make_author(arena, scope, row.changed.user, "its spec was changed",
			row.changed.time),
		    "Correct the spec, or apply the previous one again.", false);
	/* A polled document can change at any time, so it is the last suspect. */
	if (s.n_found != 0)
		return s.found;
	for (int level = 0; level < SCOPE_LEVELS; level++)
		search_documents(&s, scope, (enum scope_level)level);
	return s.found;
}
