/* What the dashboard asks for over HTTP, below /v1/regent/. All but `act` is GET, and
 * all answers are JSON. Times are seconds since 1970, what is not known is absent, and
 * a refusal is {"error": TEXT}.
 *
 *	now		{time, leader, members, away, revision, agents, reporting,
 *			well_since,
 *			needs: [{level, word, key, since, until, title, text, cmd}],
 *			more, marks: [{t, kind, key, region, by, text, short}],
 *			groups: [{name, targets, circuits, needs}]}
 *			Level 0 needs a person now, 1 can wait, 2 is on purpose; words
 *			are open, stuck, missing, blind, "no answer" and held. `more`
 *			are not in the list. Kinds are bundle, data and operator.
 *	objects?group=&filter=&after=&limit=
 *			{from, to, next, objects: [{key, circuit, needs, desired,
 *			observed, max, held: {by, note, until}, guard, state, reason,
 *			decided: [t, before, after], steps, signals: {error_rate}}]}
 *			100 at most, those with needs first; `next` is the `after` of
 *			the next page, absent behind the last one. `decided` may have
 *			t alone. Signals, of circuits only, have 130 points.
 *	history/KEY?from=&to=&points=
 *			{from, to, known, steps, signals: {NAME: [number or null]},
 *			limits: {min, max}}
 *			Steps are [s, proposed, desired, observed, guard], of circuits
 *			[s, state], `s` seconds behind `from`; each stands until the
 *			next one. Before `known` another member led, and only what
 *			decisions say is told.
 *			A point of a signal is the highest number in its time.
 *	explain/KEY?at=	as `regent explain --json` has it, with times in ns; with `at`
 *			the decision that stood then, and no `now`
 *	bundles		{REGION: {active, since, versions: [{version, time, by, note,
 *			from, size}]}}, the newest first
 *	bundles/REGION/VERSION
 *			{PATH: text}
 *	cluster		as `regent cluster status --json` has it, and
 *			agents: {count, by: [[program, region, n]],
 *			odd: [{agent, region, why}]}
 *	me		{name, acts, roles: {REGION: role}}: who one is, and may one act?
 *	events		server-sent events (news.c): `now`, its whole answer, when it
 *			changed; `decision` {key, t, before, after, reason}; `audit`, a
 *			mark as above. Their ids are revisions, and who comes back
 *			begins with `now`. A comment comes every ten seconds.
 *	POST act/force	{key, state: open or closed, for_s, note}
 *	     act/release, act/resume
 *			{key, note}: ends what force, hold and pause began
 *	     act/hold	{key, replicas, for_s, note}
 *	     act/pause	{key, for_s, note}
 *	     act/rollback
 *			{region, version, note}
 *			A note is required, and so is the header "Regent-Act: 1".
 *
 * Everybody sees the regions where they have a role, and may do there what `regent`
 * lets them do. Who shows a token sees all and changes nothing, like everybody on the
 * controller's own machine: nobody knows there who asks. What shows policies or
 * documents (rules of `explain`, a bundle's files) these see only with anonymous-data-api. */
#pragma once

#include "controller/dashboard/internal.h"
#include "controller/rpc/rbac.h"

struct viewer {
	char who[PRINCIPAL_NAME_MAX]; /* as the audit names people */
	bool known; /* a person, who may have roles */
	bool rbac_enforced; /* by roles; else all regions are seen */
	bool policies; /* and what they say */
};
void viewer_of(const struct dashboard *dashboard,
    const struct http_request *request, struct viewer *ret);
/* A command of the viewer's, whose answer `fn` takes, with `owner`; started by
 * viewer_ask(). */
struct request *viewer_request(struct dashboard *dashboard,
    const struct viewer *viewer, request_respond_fn *fn, void *owner);
void viewer_ask(struct request *request, const char *command,
    struct value args);

/* -- news.c: events ------------------------------------------------------------ */

void news_serve(struct dashboard *dashboard, const struct http_request *request,
    struct http_answer *answer);
