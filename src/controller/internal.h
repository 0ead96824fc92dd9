/* What the controller's files share. */
#pragma once

#include "storage/raft/node.h"
#include "controller/config/config.h"
#include "controller/rpc/forwarding.h"
#include "net/http/http.h"
#include "net/net.h"
#include "metrics/window/window.h"
#include "storage/state/args.h"
#include "storage/state/state.h"
#include "api/wire/wire.h"

enum {
	CONTROLLER_WORKERS = 2,
	CONTROLLER_JOBS_MAX = 256,
	CONTROLLER_VETTED_MAX = 64, /* bundles and documents that wait */
	CONTROLLER_CATCHING_MAX = 256, /* agents that wait for their state */
	CONTROLLER_SCALINGS_MAX = 4000, /* streams of KEDA, looked at each second */
	CONTROLLER_VIEWS_MAX = 64, /* questions of pages at the same time */
	ADMIN_SESSIONS_MAX = 64,
	ADMIN_REQUESTS_MAX = 64, /* of one session, unanswered */
	ADMIN_TIMEOUT_MS = 10000, /* where a client names none */
	ADMIN_TIMEOUT_MAX_MS = 600000,
	ADMIN_IDLE_MS = 3600000,
	ADMIN_STRANGERS_MAX = 256, /* who are about to prove who they are */
	ADMIN_GREETING_MS = 10000, /* for that */
	STOP_MS = 4000, /* from SIGTERM to the end at the latest */
	AGENT_GONE_MS = 600000, /* silent agents are missed until then */
};

struct admin;
struct backup;
struct board;
struct feed;
struct grpc_server;
struct http_client;
struct leases;
struct members;
struct news;
struct past;
struct puller;
struct queries;
struct replays;
struct rest;
struct seen;
struct ticker;
struct web;

struct controller {
	const struct controller_config *config;
	uv_loop_t loop;
	struct daemon_signals *signals;
	struct pki *pki; /* NULL = without credentials */
	struct pki_proxy *proxy; /* Kubernetes'; NULL = none */
	struct daemon_credentials *credentials;
	struct state *state;
	struct cluster *cluster;
	struct net_pool *pool;
	struct net_pool *vetters; /* what may take long: no tick waits for it */
	struct net_pool *readers; /* of agents that catch up */
	struct metrics *metrics;
	struct export *exports; /* NULL = nobody gets them */
	struct admin *admin;
	struct feed *feed;
	struct ticker *ticker;
	struct past *past; /* its own history; NULL = none is kept */
	struct seen *seen; /* what its ticks came to, */
	struct board *board; /* and what people were told of it; or NULL */
	struct news *news; /* for who follows; or NULL */
	struct web *web;
	struct client_quota scalings, views; /* KEDA's streams, the page's questions */
	struct grpc_server *grpc;
	struct rest *rest;
	struct ledger *ledger; /* NULL = decisions are not logged */
	char *url; /* where others find it: "https://10.0.0.1:7413"; NULL = nowhere */
	struct http_client *http; /* for requests out */
	struct puller *puller;
	struct replays *replays;
	struct queries *queries;
	struct leases *leases;
	struct members *members;
	struct backup *backups; /* that are being fetched */
	struct { /* that wait for the leader's next answer, and for this one */
		struct request *waiting, *asked;
	} reads;
	struct net_timer *stop_timer;
	bool stopping;
	int64_t started_ns; /* wall clock */
	int64_t ahead_ns; /* the members' common clock, of this machine's */
	/* Known of the state on the loop's thread: moved in on_applied. */
	uint64_t applied_revision, timeline;
	/* Of the state when it was opened or replaced, and its last entry. */
	uint64_t digest, digest_index;
	unsigned strangers; /* that enrol, and about whom the leader is asked */
	/* Refusals that went into the audit, since when. */
	int64_t refused_ns;
	unsigned n_refused;
};

/* As whom this member proposes what nobody asked for: regentd@ID. */
static inline struct str
controller_self(const struct controller *c, struct arena *arena)
{
	return str_from_c(arena_printf(arena, "regentd@%llu",
	    (unsigned long long)c->config->id));
}

/* -- credentials.c: who this member is ------------------------------------- */

/* Opens what --pki-dir names, which must be this member's; NULL without it. */
MUST_CHECK enum err credentials_read(const struct controller_config *config,
    struct pki **ret_pki, struct diag *diag);
MUST_CHECK enum err credentials_open(struct controller *c, struct diag *diag);
/* When the certificate ends, as text; undefined without one. */
struct value credentials_until(const struct controller *c, struct arena *arena);

/* -- replica.c: state under Raft ------------------------------------------ */

/* The end of a command. With OK the result is that of the state (which may
 * still refuse); it lives until the call returns. Other codes: NOTLEADER and
 * NOLEADER were never proposed, TIMEOUT has an unknown outcome. */
typedef void replica_done_fn(enum err e, const struct state_result *result,
    void *data);

MUST_CHECK enum err replica_open(struct controller *c, struct diag *diag);
/* Has the member begin anew from the others; not while it runs. */
MUST_CHECK enum err replica_rejoin(const struct controller_config *config,
    struct diag *diag);
/* The same for one that joins a cluster, or joins again. */
MUST_CHECK enum err replica_join(const struct controller_config *config,
    struct diag *diag);
/* Starts this process anew, in a moment: what was answered goes out before. */
void replica_restart(struct controller *c);
/* Proposes a command; `done` is called exactly once if this returns OK.
 * ERR_INVAL, ERR_LIMIT, ERR_NOTLEADER, ERR_BUSY. */
MUST_CHECK enum err replica_submit(struct controller *c,
    const struct state_command *command, replica_done_fn *done, void *data,
    struct diag *diag);
/* Do all members that were heard apply entries of this format? Who would not ends where
 * it comes to one. */
bool replica_knows(const struct controller *c, unsigned format);
/* Calls `fn` (on the loop) once this member has applied `revision`, or after
 * `timeout_ms`. */
void replica_wait(struct controller *c, uint64_t revision, unsigned timeout_ms,
    net_fn *fn, void *data);
/* Is called by on_applied. */
void replica_wake(struct controller *c);

/* -- request.c: commands from people and from other members --------------- */

struct request;

/* Sends one answer; with `more` further ones follow, without it the request is
 * freed. `text` is for people, NULL = none. */
typedef void request_answer_fn(struct request *request, enum err code,
    const char *text, struct value result, uint64_t revision, bool more);

/* What commands are asked with. They ignore what is not for them, and the state
 * checks what goes there. */
#define ASKED(FIELD) \
	FIELD(key, STR, OPTIONAL, "of an object") \
	FIELD(target, STR, OPTIONAL, "the same: only its decisions") \
	FIELD(region, STR, OPTIONAL, "or *") \
	FIELD(path, STR, OPTIONAL, "of a document, below data.external") \
	FIELD(url, STR, OPTIONAL, "where it is pulled from") \
	FIELD(version, U64, OPTIONAL, "of a region's bundle") \
	FIELD(after, STR, OPTIONAL, "a key: go on behind it") \
	FIELD(cursor, STR, OPTIONAL, "next of the answer before: go on there") \
	FIELD(before, U64, OPTIONAL, "only below this revision") \
	FIELD(since, U64, UNSAID, "a revision: what changed behind it") \
	FIELD(at, U64, OPTIONAL, "in seconds since 1970: what stood then") \
	FIELD(limit, U64, UNSAID, "so many rows at most") \
	FIELD(stale, BOOL, OPTIONAL, "what this member has, and how old it is") \
	FIELD(follow, BOOL, OPTIONAL, "and those that come") \
	FIELD(agent, STR, OPTIONAL, "its id") \
	FIELD(member, U64, OPTIONAL, "its id") \
	FIELD(address, STR, OPTIONAL, "where a member is reached") \
	FIELD(spec, MAP, OPTIONAL, "of an object") \
	FIELD(if_revision, ANY, OPTIONAL, "only if it is at this") \
	FIELD(activate, ANY, OPTIONAL, "false: a bundle does not decide yet") \
	FIELD(careful, BOOL, OPTIONAL, "not if it answers otherwise") \
	FIELD(next, BOOL, OPTIONAL, "a rollout goes on with its next step") \
	FIELD(new_region, BOOL, OPTIONAL, "that nothing has it is meant") \
	FIELD(change, U64, UNSAID, "so many percent are no other answer") \
	FIELD(note, STR, OPTIONAL, "why") \
	FIELD(from, STR, OPTIONAL, "where it came from")
WIRE_STRUCT(asked, ASKED)

struct request {
	struct controller *c;
	struct arena *arena; /* lives as long as the request */
	const struct admin_command *command;
	struct value args; /* an object, and the same as a struct: */
	struct asked asked;
	struct str body;
	struct str reply; /* the body of the answer */
	struct str principal; /* "root@1", "ann": who asks */
	bool ruled; /* by roles: neither a program nor the socket's owner asks */
	struct str client;
	uint64_t seq;
	struct course course;
	request_answer_fn *answer;
	void *owner; /* a session's slot, or a cluster_reply */
	struct net_timer *retry; /* NULL until there was no leader */
	int64_t since_ns; /* monotonic */
	bool fresh; /* for ADMIN_READ and ADMIN_LED: it may be answered */
	bool unled; /* for ADMIN_LED: nobody confirmed that he leads */
	uint64_t revision; /* that this member must have for it */
	uint64_t member; /* that answers it instead; 0 = none but the leader */
	struct request *next; /* that waits for the same; see reads.c */
	const char *note; /* for people, with the answer; NULL = none */
	uint64_t pull; /* that a bundle came by, as its revision; 0 = none */
	struct value stale_ms; /* how old the answer may be; undefined = it is not */
	struct str cursor; /* of the rows behind those that are answered; "" = none */
	void *data; /* the command's own */
	void (*data_free)(void *data);
};

enum admin_about { /* whose region's role counts */
	ABOUT_CLUSTER, /* one in any region will do */
	ABOUT_ALL, /* all regions */
	ABOUT_REGION, /* the argument region; all without it */
	ABOUT_KEY, /* the region of the argument key */
	ABOUT_DECISIONS, /* the argument region, or that of target */
};

enum admin_where {
	ADMIN_HERE, /* any member answers, of itself */
	ADMIN_LED, /* the same, once it knows whether somebody leads a majority */
	ADMIN_MEMBERS, /* the same, and members ask each other */
	ADMIN_READ, /* any member, once it has all that was acknowledged before */
	ADMIN_SHARED, /* the same, and members ask each other for what they lack */
	ADMIN_LEADER, /* followers send it on */
};

struct admin_command {
	const char *name;
	enum row_role role; /* that is due, in the region that it is about */
	enum admin_about about;
	enum admin_where where;
	void (*run)(struct request *request);
	const char *what; /* a sentence */
};

extern const struct admin_command admin_commands[]; /* ends with { NULL } */

struct request *request_new(struct controller *c);
/* ERR_INVAL where the client did not say it. */
MUST_CHECK enum err request_need(struct str said, const char *name,
    struct diag *diag);
/* Takes over what `message` says (REQUEST or FORWARD), finds the command, and
 * runs it here or at the leader. Always ends in an answer. */
void request_start(struct request *request, const struct wire_message *message);
/* Answers with the error, and frees; or has all of it done again, from the
 * start, where the leader was lost and the client waits still. */
void request_fail(struct request *request, enum err code, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
void request_fail_diag(struct request *request, const struct diag *diag);
/* Answers with the result, and frees. */
void request_done(struct request *request, struct value result,
    uint64_t revision);
void request_free(struct request *request);
/* What asks another member the same, with these arguments. */
MUST_CHECK enum err request_encode(const struct request *request,
    struct value args, struct buf *ret, struct diag *diag);
/* Has that member answer it, and takes over what it says. A cursor then begins with its
 * id, and a colon. */
void request_send(struct request *request, uint64_t member, struct value args);
/* Has all of it done again in COURSE_RETRY_MS. */
void request_later(struct request *request);
/* How long the client waits still; at least 1. */
unsigned request_left_ms(const struct request *request);
/* Opens a view of what is applied here; on failure the request is answered and
 * NULL returned. */
struct state_view *request_view(struct request *request);
/* No answer is longer than a message may be, nor keeps the loop busy for long: the
 * client asks for the next rows. */
enum {
	PAGE_ROWS = 1000,
	PAGE_BYTES = 1 << 20,
	PAGE_NEWEST = 100, /* of histories, where nobody says how many */
};
/* How many rows the answer has at most. */
size_t request_limit(const struct request *request, size_t unsaid);
/* Runs an ADMIN_READ: this member has what it needs. */
void request_run_fresh(struct request *request);
/* cluster_ops.on_request. */
void request_from_member(struct controller *c, const unsigned char *bytes,
    size_t len, struct cluster_reply *reply);

/* -- commands.c: what is asked ------------------------------------------------- */

/* Calls `then` where all members that are there know a command of this kind, which an
 * older version may not: it would end where it comes to the entry. Otherwise the request
 * is answered. */
void members_know(struct request *request, enum state_command_kind kind,
    void (*then)(struct request *request));

/* Has the command done, and answers with what it came to. */
void write_args(struct request *request, enum state_command_kind kind,
    struct value args);

/* -- release.c: versions that go out in steps ---------------------------------- */

void release_run_start(struct request *request);
void release_run_list(struct request *request);
void release_run_wait(struct request *request);
void release_run_resume(struct request *request);
void release_run_abort(struct request *request);

/* -- reads.c: what is read is what was written --------------------------------- */

/* Runs an ADMIN_READ once this member has all that was acknowledged before it. */
void read_start(struct request *request);
/* "read": how far a member must be to answer as the leader would now. */
void request_read(struct request *request);

/* -- people.c: who asks ----------------------------------------------------- */

enum { PERSON_MAX = 80 };
struct person {
	char name[PERSON_MAX]; /* "ann", "root@1": as `by` tells it */
	bool owner; /* root, or the controller's user, at the socket */
};
/* Who is at the other end. ERR_DENIED: nobody whom this is for. */
MUST_CHECK enum err person_of(const struct controller *c,
    const struct net_stream *stream, struct person *ret, struct diag *diag);
/* A user of this machine. */
void person_of_user(const struct controller *c, uid_t uid, struct person *ret);
/* Who asks over HTTP; false where nobody knows. */
bool person_of_http(const struct controller *c, const struct http_who *who,
    struct person *ret);
/* The highest role that one has in any region; NULL = none. */
const char *people_role(struct controller *c, const struct person *person);

/* May who asks run the request's command? ERR_DENIED names the role that is due. */
MUST_CHECK enum err people_may(struct request *request, struct diag *diag);
/* May who asks see this row: is it of a region where that one has a role? */
bool people_see(const struct request *request, struct value row);
/* Those of the rows that may be seen. */
struct value people_seen(struct request *request, struct value rows);

/* -- roster.c: who the members are ------------------------------------------ */

void roster_run_add(struct request *request);
void roster_run_remove(struct request *request);
void roster_run_transfer(struct request *request);
void roster_run_recover(struct request *request);
/* Another member votes now, or learns: that is in the audit, too. */
void roster_part(struct controller *c, uint64_t id, const char *what);

/* -- admin.c: the admin socket, and the operators' port --------------------- */

MUST_CHECK enum err admin_open(struct controller *c, struct diag *diag);
void admin_close(struct controller *c);
/* Tells those who follow. */
void admin_applied(struct controller *c, const struct state_results *results);
/* Answers with what is new in the view, above revision `since`. */
typedef enum err follow_fn(struct request *request, struct state_view *view,
    uint64_t since, struct diag *diag);
/* Has `fn` called whenever the state moved above `since`, until the client
 * leaves. */
void admin_follow(struct request *request, follow_fn *fn, uint64_t since);

/* -- follow.c: what can also be heard as it comes ------------------------------ */

void follow_decisions(struct request *request);
void follow_changes(struct request *request);

/* -- names.c: names that nothing has ---------------------------------------- */

/* Adds to what the answer tells people beside the result. */
void names_note(struct request *request, const char *fmt, ...)
    PRINTF_LIKE(2, 3);
/* May something be put there? ERR_REFUSED where nothing is in that region, and
 * something in another, unless who asks said that it is new. */
MUST_CHECK enum err names_check_region(struct request *request,
    struct str region, struct diag *diag);
/* Has the region such a row, any target or circuit, or any of these and agents? "" = has
 * any one? */
bool names_has_row(struct state_view *view, struct arena *arena,
    enum state_table table, struct str region);
bool names_has_object(struct state_view *view, struct arena *arena,
    struct str region);
bool names_has_any(struct state_view *view, struct arena *arena,
    struct str region);
/* Notes what may be a mistake in the object that is put. */
void names_note_object(struct request *request, enum state_table table);

/* -- push.c: bundles are checked before they are proposed ----------------- */

void push_run(struct request *request);
void push_activate(struct request *request);
/* The same in steps, whether the region has rules for them or not. */
void push_in_steps(struct request *request);
/* Where the region's bundle is pulled, the answer says how long decides what an
 * operator chose. */
void note_pulled(struct request *request);

/* -- upload.c: bytes go through the log in pieces --------------------------- */

struct upload_bytes {
	const char *sha256; /* of all */
	struct str bytes; /* not empty; all of them, or a part */
	uint64_t first; /* piece of all that they begin with */
};
/* Proposes the pieces, one after the other; `done` is called once, with the result
 * of the last one or of the first that failed. All of it lives in `arena`, until
 * then. */
void upload_start(struct controller *c, struct arena *arena,
    struct str principal, const struct upload_bytes *bytes,
    replica_done_fn *done, void *data);

/* -- backup.c: the state as a file, and back --------------------------------- */

void backup_run(struct request *request);
void backup_read(struct request *request);
void backup_put(struct request *request);

/* -- data.c: documents that policies see as data.external ------------------- */

void data_run_put(struct request *request);
void data_run_show(struct request *request);

/* The end of a document's way. `text` says why it was not taken; the result
 * is the state's. */
typedef void document_done_fn(enum err code, const char *text,
    struct value result, uint64_t revision, void *data);
struct document {
	struct str region, path, principal;
	struct str client; /* empty = it never repeats */
	uint64_t seq;
	struct str text; /* JSON or YAML */
	struct value note; /* UNDEF = none */
	struct value if_revision; /* UNDEF = whatever it is at */
	const char *from; /* where it comes from; names it in errors */
	const char *sha256; /* what there is already, NULL = nothing */
	uint64_t pull; /* revision of the pull that it came by; 0 = none */
};
/* Checks it against every bundle that would see it, and commits it: at the
 * leader. All of `document` is copied. With OK `done` is called once; a
 * document that is there already is not committed again. ERR_BUSY. */
MUST_CHECK enum err document_put(struct controller *c,
    const struct document *document, document_done_fn *done, void *data);

/* -- past.c: this member's own history -------------------------------------- */

/* Opens it, before anything is applied; what the state has and it lacks is added. */
void past_open(struct controller *c);
/* On the store thread: takes what an entry decided, and writes it before the state is
 * committed. */
void past_take(struct controller *c, const struct state_results *results);
void past_write(struct controller *c);
/* The same: the state came from another member as a whole. */
void past_catch_up(struct controller *c);

/* -- explain.c: why an object is as it is --------------------------------- */

void explain_object(struct request *request);

/* -- feed.c: agents -------------------------------------------------------- */

MUST_CHECK enum err feed_open(struct controller *c, struct diag *diag);
void feed_close(struct controller *c);
/* This member's credentials are new ones. */
void feed_credentials(struct controller *c);
void feed_applied(struct controller *c, const struct state_results *results);
/* What this controller knows of an agent beside its row: {last_ms, revision,
 * refused, why, skew_s}; UNDEF where it never spoke to it. */
struct value hooks_of_target(struct controller *c, struct arena *arena,
    struct str key); /* with the agent's name; undefined */
uint64_t hooks_failed(struct controller *c, struct str agent);
/* [{agent, state, decided_by, why, opens, until}] of those that opened it for
 * themselves alone. */
struct value owns_of_circuit(struct controller *c, struct arena *arena,
    struct str key);
struct value feed_agent(struct controller *c, struct arena *arena,
    struct str agent);
/* What the windows hold: {agents, keys, known_s}. */
struct value reports_status(struct controller *c, struct arena *arena);
/* Writes the slots that are open, at the orderly end. */
void slots_close(struct controller *c);
/* A member asks for closed slots (WIRE_SLOTS); always answers. */
void slots_answer(struct controller *c, const struct wire_message *message,
    struct cluster_reply *reply);

/* -- ticks.c: circuits and targets are evaluated while this member leads --- */

MUST_CHECK enum err ticker_open(struct controller *c, struct diag *diag);
void ticker_close(struct controller *c);

/* -- leases.c: who sets the targets that choose by labels --------------------- */

void leases_open(struct controller *c);
void leases_close(struct controller *c);
/* An agent's question, at the leader: {agent, timeline, hook_ms, leases}. */
void leases_ask(struct request *request);
/* That start of the agent ended on purpose: the next one has the id at once. */
void leases_bye(struct controller *c, struct str agent, uint64_t epoch);
/* How many an agent holds, as this member read lately. */
uint64_t leases_of_agent(struct controller *c, struct str agent);

/* -- forget.c: agents that are gone ------------------------------------------- */

void forget_open(struct controller *c);
/* Has the state no row of the agent, as after `agent delete`? One that runs is to
 * enrol again. */
bool forget_has(struct controller *c, struct str agent);

/* -- pull.c: documents and bundles are fetched while this member leads ------- */

/* Of the bundles that are pulled, those that could not be: [{region, url, why}]. */
MUST_CHECK enum err pulls_failed(struct request *request,
    struct state_view *view, struct value *ret, struct diag *diag);
void pulls_open(struct controller *c);
void pulls_close(struct controller *c);

/* -- replay.c: versions on their way are replayed, while this member leads ---- */

void replays_open(struct controller *c);
void replays_close(struct controller *c);

/* -- queries.c: what targets ask of Prometheus ------------------------------- */

void queries_open(struct controller *c);
void queries_close(struct controller *c);
/* Are the answers for the tick there? Asks, where that was not done yet; true
 * at once where no server is configured. */
bool queries_ready(struct controller *c, int64_t tick_ns);
/* They, as pipeline_tick.queried, in `arena`. */
struct value queries_take(struct controller *c, int64_t tick_ns,
    struct arena *arena);
/* The newest ones. False where they are not known: another controller leads and
 * asks, or they are being asked. */
bool queries_newest(struct controller *c, struct arena *arena,
    struct value *ret);

/* -- members.c: how the other members are, for people and alerts --------------- */

void members_open(struct controller *c);
void members_close(struct controller *c);

/* -- enrol.c: agents that have no certificate yet ------------------------------- */

/* Lets an agent get one: {agent, region, proof, for_ns, note}. */
void enrol_token(struct request *request);
/* An agent came to some member with its token: is it good? */
void enrol_take(struct request *request);
/* POST /v1/enrol */
void enrol_serve(void *controller, const struct http_request *http,
    struct http_answer *answer);

/* -- certify.c: certificates for agents ---------------------------------------- */

/* Issues the certificate that was asked for, as texts in `arena`, with the authorities
 * that this member trusts. */
MUST_CHECK enum err certify(struct controller *c, struct arena *arena,
    const char *region, const char *agent, struct str request,
    struct value *ret_certificate, struct value *ret_authorities,
    struct diag *diag);

/* -- methods.c: gRPC ------------------------------------------------------------ */

MUST_CHECK enum err methods_open(struct controller *c, struct diag *diag);
void methods_close(struct controller *c);

/* -- page.c: handlers of http, for browsers -------------------------------------- */

void page_serve(void *owner, const struct http_request *request,
    struct http_answer *answer);
void page_icon(void *owner, const struct http_request *request,
    struct http_answer *answer);

/* -- web.c ------------------------------------------------------------------ */

MUST_CHECK enum err web_open(struct controller *c, struct diag *diag);
void web_close(struct controller *c);
/* Does it lead, or did it hear the leader lately? */
bool web_is_well(const struct controller *c);
/* Who may ask this member, at any of its addresses for others than agents. */
struct http_door_config web_door(struct controller *c, const char *address);
/* This member's credentials are new ones. */
void web_credentials(struct controller *c);
