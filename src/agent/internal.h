/* What the agent's files share.
 *
 * No file calls one that calls it back (tests/lint/rings.py), so each can be read
 * with nothing but what stands before it here:
 *
 *	config copy outcome	how it is set up, what it was told, what it counts
 *	link			questions to a controller, and who that is
 *	contact policy		is a controller there, and what is the policy
 *	word flight judge local	a circuit: the fleet's word, calls under way, and
 *				what this agent alone makes of its own
 *	gate shared		may I call: one question, or all in shared memory
 *	runtime			or in Envoy's
 *	hook workload kube	targets: the operator's programs, or Kubernetes, and
 *	level actuate		when they are set
 *	intake supply reports	what applications and sources say, and its way on
 *	feed			what controllers publish, to all of the above
 *	answer ask serve	HTTP
 *	envoy decision authz	what proxies ask, and
 *	accesslog		what they say
 *	methods			gRPC
 *	agent main		all together
 *
 * Where one of them has something for a later one, that hands a function in:
 * policy_open(), judge_open(), feed_bye() and `recall` of struct agent. */
#pragma once

#include "agent/state/state_cache.h"
#include "agent/actuator/exec_hook.h"
#include "agent/state/buckets.h"
#include "api/shm/shm.h"
#include "daemon/daemon.h"
#include "net/grpc/grpc.h"
#include "daemon/otlp_exporter.h"
#include "net/http/http.h"
#include "opa/decision_log/logger.h"
#include "net/net.h"
#include "decision/pipeline/pipeline.h"
#include "api/wire/wire.h"

enum {
	AGENT_CONTROLLERS_MAX = 9,
	AGENT_POLL_MS = 1000, /* buckets are closed, state is saved */
	AGENT_REPORTS_MAX = 60, /* that wait for one controller */
	AGENT_STOP_MS = 2000, /* from SIGTERM to the end at the latest */
	AGENT_LINGER_MS = 100, /* at the end, for what was sent to leave */
	AGENT_HOOKS_MAX = WIRE_LEASES_MAX, /* targets that one agent sets */
	AGENT_RINGS_MAX = 16, /* users whose applications report in memory */
	AGENT_DRAIN_MS = 50, /* rings are emptied so often */
	AGENT_UNSAVED_S = 60, /* a full disk is told of so often */
};

struct agent_config {
	const char *id;
	const char *region;
	const char *directory;
	struct config_texts controllers; /* "FEED,ASK,REPORT": nng URLs */
	const char *http_address;
	const char *grpc_address; /* "" = none */
	struct config_texts authz_routes; /* "HOST/PREFIX=CIRCUIT" */
	const char *envoy_runtime_file; /* "" or NULL = none is written */
	struct config_texts envoy_clusters; /* "CLUSTER=CIRCUIT" */
	bool authorization; /* data.system.authz.allow judges the REST API */
	const char *authz_decision; /* "" = policies have no say there */
	const char *http_tokens; /* "" = none */
	struct config_texts http_hosts;
	const char *socket;
	const char *circuit_dir; /* "" or NULL = no shared memory */
	struct config_texts circuit_users; /* names or numbers */
	struct config_texts on_scale, observe;
	struct config_texts labels; /* NAME=VALUE */
	const char *scale_directory; /* "" or NULL = none is written */
	const char *kubernetes_url, *kubernetes_token, *kubernetes_ca;
	const char *on_loss; /* "hold", "closed" or "local" */
	const char *log_format;
	const char *pki; /* "" or NULL = no credentials */
	const char *enrol; /* "" = no token */
	struct value sources; /* as in the file (metrics/collect/collect.h) */
	struct ledger_config log; /* as written */
	struct export_config otlp;
	bool insecure, verbose;
	bool kubernetes; /* sets and observes, in the place of programs */
	uint64_t observe_ms, hook_ms, silence_ms, grace_ms, ask_us;
};

extern const struct config_program agent_program;
/* What the table cannot say: names, and words of a list. */
MUST_CHECK enum err agent_config_check(const struct agent_config *config,
    struct diag *diag);
/* Of authz_routes: "HOST/PREFIX=CIRCUIT", where HOST may be "". ERR_INVAL. */
MUST_CHECK enum err agent_route_read(const char *text, struct str *ret_host,
    struct str *ret_prefix, struct str *ret_circuit, struct diag *diag);

/* Of envoy_clusters: "CLUSTER=CIRCUIT". ERR_INVAL. */
MUST_CHECK enum err agent_cluster_read(const char *text,
    struct str *ret_cluster, struct str *ret_circuit, struct diag *diag);

/* The three places of one controller. */
struct controller_urls {
	char *feed, *ask, *report;
};

struct intake_limit { /* of what applications say in a second */
	int64_t second;
	unsigned n;
};

/* Who knows that a call was let through: an application's library, which tells
 * each one; or this agent, which was asked, maybe only to look. */
enum flight_way { FLIGHT_TOLD, FLIGHT_ASKED, FLIGHT__WAYS };

struct feed;
struct contact;
struct reports;
struct shared;
struct actuator;
struct sources;
struct policy;
struct asker;
struct authz;
struct runtime;
struct rest;
struct judge;

struct agent {
	const struct agent_config *config;
	uv_loop_t loop;
	struct daemon_signals *signals;
	struct pki *pki; /* NULL = without credentials */
	struct daemon_credentials *credentials;
	int64_t certify_ns; /* monotonic: when the next certificate is thought of */
	struct controller_urls urls[AGENT_CONTROLLERS_MAX];
	size_t n_urls;
	uint64_t epoch; /* of this start */
	struct copy *copy;
	struct outcomes *outcomes;
	struct metrics *metrics;
	struct export *exports; /* NULL = nobody gets them */
	struct feed *feed;
	struct contact *contact;
	struct reports *reports;
	struct actuator *actuator;
	struct shared *shared; /* NULL without shared memory */
	/* Takes back a permit that was set aside for an application and that
	 * nobody has taken; NULL where none are (shared.c). */
	bool (*recall)(struct agent *agent, struct str key);
	struct sources *sources;
	struct policy *policy;
	struct asker *asker;
	struct authz *authz;
	struct runtime *runtime;
	struct net_pool *deciders; /* NULL until a proxy asks the policy */
	struct arena *spare_arena; /* of its last question, for the next; or NULL */
	unsigned authz_skips; /* so many questions are for them at once */
	struct rest *rest;
	struct map locals; /* circuit key -> struct local */
	struct fleet *fleet; /* what this agent saw of those */
	struct judge *judge;
	uint64_t local_seq, local_asked; /* reports to `fleet`; questions */
	bool local_told; /* the last report had circuits of its own breaker */
	struct map gates; /* circuit key -> struct gate */
	struct map flights[FLIGHT__WAYS]; /* circuit key -> struct flight */
	struct http_server *http, *http_local;
	struct grpc_server *grpc;
	struct net_timer *timer, *stop_timer;
	struct buf socket_url; /* of http_local */
	struct intake_limit limit;
	bool synced; /* the copy was up to date once since the start */
	int64_t unsaved_ns; /* monotonic: it was told last that the state could
			     * not be saved; 0 = it was */
};

/* -- enrol.c: the agent's certificate --------------------------------------------- */

/* Where there is a token and no certificate yet, gets one: returns when there is one,
 * or there never will be. Sets `config->pki` to the folder where an agent that enrolled
 * has it. */
MUST_CHECK enum err enrol_first(struct arena *arena,
    struct agent_config *config, struct diag *diag);
/* Is it time to ask for the next one? True once for each time that it is. */
bool enrol_is_due(struct agent *agent);
/* What the controller said to that. */
void enrol_take(struct agent *agent, const struct wire_certified *said);

/* -- config.c -------------------------------------------------------------- */

/* The label `zone` of this agent, or NULL. */
const char *agent_zone(const struct agent *agent);
/* The circuit of a cluster of Envoy's: the cluster's own name, where envoy-clusters does
 * not have it. */
struct str agent_cluster_circuit(const struct agent *agent, struct str cluster);

/* -- link.c: questions to a controller ------------------------------------- */

struct link;

/* Not `heard`: the question was lost, and may be asked again. */
typedef void link_answer_fn(void *arg, bool heard, struct str bytes);

MUST_CHECK enum err link_open(struct agent *agent, struct link **ret,
    struct diag *diag);
void link_close(struct link *link); /* NULL is fine */
/* Asks there from now on. `url` is borrowed. */
MUST_CHECK enum err link_dial(struct link *link, const char *url,
    struct diag *diag);
/* ERR_BUSY: too many are open, or nobody proved yet to be a controller. */
MUST_CHECK enum err link_ask(struct link *link, struct str bytes,
    link_answer_fn *on_said, void *arg);
/* Appends what was published, if the controller of this link did that and it is
 * for this agent. `proved`: it came on a connection of a controller. */
bool link_heard(struct link *link, struct str publication, bool proved,
    struct buf *plain);

/* -- contact.c: is a controller there? ------------------------------------- */

void contact_open(struct agent *agent);
void contact_close(struct agent *agent);
/* Is a controller there that hears the leader? */
bool contact_is_fresh(const struct agent *agent);
/* Was there none for long enough to have tried another one? */
bool contact_is_lost(const struct agent *agent);
/* May this process set targets that name the agent? Not while another one has the
 * same id: the leader lets one of them, which asks each second. Who is cut off,
 * or reached nobody yet, and knows of no other goes on with what it has. */
bool contact_is_sole(const struct agent *agent);
/* Until when it surely may (clock_boot_ns); 0 = nobody can say. */
int64_t contact_sole_until(const struct agent *agent);
/* Has another process the id, as the leader said last? */
bool contact_id_is_taken(const struct agent *agent);
/* How long ago the controller heard the leader, as it said last; -1 = never. */
int64_t contact_leader_ms(const struct agent *agent);
/* Does that controller take connections, though none says a word? */
bool contact_is_there(const struct agent *agent, size_t controller);

/* feed.c tells: another controller is listened to, */
void contact_dialled(struct agent *agent);
/* one spoke to this process, */
void contact_met(struct agent *agent);
/* and just now, after it heard the leader so long ago; */
void contact_heard(struct agent *agent, int64_t leader_ms);
/* the leader said whose the id is, to a question of `asked_ns` (clock_boot_ns). */
void contact_take_id(struct agent *agent, bool taken, int64_t asked_ns);

void contact_poll(struct agent *agent); /* each second */
/* What became of each controller; undefined while one speaks. */
struct value contact_status(const struct agent *agent, struct arena *arena);

/* -- policy.c: the region's bundle and documents --------------------------- */

/* Asks a controller for the piece of a file at `offset`; policy_piece() gets it. */
typedef void policy_fetch_fn(struct agent *agent, const char *sha256,
    uint64_t offset);
void policy_open(struct agent *agent, policy_fetch_fn *fetch);
void policy_close(struct agent *agent);
/* The copy changed. */
void policy_renew(struct agent *agent);
/* Each second. */
void policy_poll(struct agent *agent);
void policy_piece(struct agent *agent, const struct wire_message *message);
/* {ready, current, bundle, documents, external_bytes, why} */
struct value policy_status(const struct agent *agent, struct arena *arena);

/* -- word.c: what a circuit's row says ------------------------------------- */

/* Is the circuit only decided, and denies nothing? */
bool word_in_shadow(const struct row_circuit *row);
/* Until when what the row says holds without an agent, too: INT64_MAX = for
 * ever. */
int64_t word_until_ns(const struct agent *agent, const struct row_circuit *row);
/* Does it hold no more, since no controller is there to end it? */
bool word_is_over(const struct agent *agent, const struct row_circuit *row,
    int64_t now_ns);
/* Who rules the circuit, as this agent sees it. */
enum breaker_mode word_mode(const struct agent *agent,
    const struct row_circuit *row, int64_t now_ns);

/* -- flight.c: calls under way --------------------------------------------- */

/* Calls let through in this tick (api/shm/shm.h). */
void flight_began(struct agent *agent, struct str key, enum flight_way way,
    uint64_t generation, unsigned tick, uint32_t n);
/* Calls that are answered from now on are probes, of this word. */
void flight_probes(struct agent *agent, struct str key, uint64_t generation);
/* They ended, after so long (negative = not known) and well. Returns how many of
 * them were counted as slow before. */
uint32_t flight_ended(struct agent *agent, struct str key, uint64_t generation,
    unsigned tick, uint32_t n, bool well, int64_t now_ns);
/* The same where only the agent knows when they began. `generation`: theirs, 0 =
 * not known, and then set where it is found. */
uint32_t flight_answered(struct agent *agent, struct str key,
    uint64_t *generation, uint32_t n, bool well, int64_t took_ns,
    int64_t now_ns);
/* Do those who ask this agent call, and say how it ended? Others only look. */
bool flight_is_heard(const struct agent *agent, struct str key);
/* How long a call of this circuit may take before it counts as slow. */
int64_t flight_slow_ns(const struct agent *agent, struct str key);
/* How long a call lasted at most that was let through by an answer, lately; 0 =
 * nobody said. */
int64_t flight_worst_ns(const struct agent *agent, struct str key);
/* Each second, before buckets are closed: what hangs counts as slow in `now_s`.
 * `now_ns` is monotonic, as above. */
void flight_poll(struct agent *agent, int64_t now_ns, int64_t now_s);
void flight_close(struct agent *agent);

/* -- judge.c: what the policy says of this agent's own calls --------------- */

/* The policy's answer to the question `stamp`, of the tick `now_ns`. */
typedef void judge_fn(struct agent *agent, struct str key, uint64_t stamp,
    const struct pipeline_own *own, int64_t now_ns);
void judge_open(struct agent *agent, judge_fn *fn);
void judge_close(struct agent *agent);
/* Begins a round of questions, if one can be asked: false while the last one
 * still runs. That one has had its time, then, and is cancelled. */
bool judge_begin(struct agent *agent, int64_t now_ns);
/* One question, of a circuit with this row; `own` has zone and breaker. What is
 * looked at is set in it. */
void judge_read(struct agent *agent, struct str key, struct value spec,
    const struct breaker_settings *settings, struct pipeline_own *own);
/* Is there a policy that can be asked of circuits? If not, why. */
bool judge_can_ask(const struct agent *agent, const char **ret_why);
/* It is to be asked: the answer comes later. */
void judge_ask(struct agent *agent, const struct pipeline_own *own,
    uint64_t stamp);
void judge_end(struct agent *agent);

/* -- local.c: this agent's own breaker -------------------------------------- */

void local_open(struct agent *agent);
void local_close(struct agent *agent);
/* Closed buckets, as they are reported. */
void local_take(struct agent *agent, struct value buckets, int64_t now_ns);
/* Each second. */
void local_tick(struct agent *agent, int64_t now_ns);
/* What this agent alone says of a circuit, beside what its row says. */
struct local_look {
	enum row_state state; /* CLOSED: nothing, and nothing else counts */
	int64_t until_ns; /* OPEN until then; HALF_OPEN at least */
	uint64_t generation; /* of its probes: */
	uint32_t permits;
	int64_t probe_ns;
	bool by_policy; /* which opened it, else by the thresholds */
	int64_t since_ns; /* of the state */
	uint64_t opens;
	/* What opened it, as the row of an open circuit has it: {metrics,
	 * window, time}. Until the next tick. */
	struct value frozen;
};
/* Of an instance it is that of its service. */
struct local_look local_look(const struct agent *agent, struct str key);
/* So many of its probes came back. */
void local_probes(struct agent *agent, struct str key, uint64_t generation,
    uint64_t ok, uint64_t failed);
/* {state, decided_by, why} of a circuit that this agent decides for itself: by
 * the "policy", by its "thresholds", or by nothing yet; else undefined. */
struct value local_status(const struct agent *agent, struct arena *arena,
    struct str key);
/* For a report: those of its circuits that are not closed, with their keys, at
 * most LOCAL_TOLD_MAX; undefined where there are none, and were none when it
 * was asked last. */
struct value local_told(struct agent *agent, struct arena *arena);

/* -- gate.c: may I call? -------------------------------------------------- */

struct gate_answer {
	struct str key;
	enum row_state state;
	bool allow;
	bool limited; /* some calls pass, or may: a share, or else probes */
	uint64_t share; /* of CIRCUIT_ALL; 0 = none */
	const char *reason; /* "" where there is nothing to explain */
	uint64_t generation;
	int64_t retry_after_ms; /* 0 = not known */
	struct value settings; /* what the policy tells callers, or undefined;
				* lives until the copy changes */
	bool counted; /* whoever asks tells in shared memory what comes of it */
};

/* The answer for one request: takes a permit where the circuit is half open.
 * `name` is a key, or the end of one. Where a share of the calls passes, all of
 * one `caller` do or none; "" = not known. False: there is no such circuit. */
bool gate_check(struct agent *agent, struct str name, struct str caller,
    int64_t now_ns, struct gate_answer *ret);
/* The same to look at: takes nothing, allows nothing that needs a permit. */
struct gate_answer gate_look(const struct agent *agent, struct str key,
    const struct row_circuit *row, int64_t now_ns);
/* `count` outcomes with this generation came back: how many of them settle a
 * permit of the fleet. When the generation is no longer the circuit's they are
 * stale. */
uint32_t gate_settle(struct agent *agent, struct str key, uint64_t generation,
    uint32_t count, bool failed, int64_t now_ns, bool *ret_stale);
/* The same of outcomes that do not say their generation: they are of the permits
 * that are out, if one was when the call began, or if nobody asks; else 0. */
uint32_t gate_settle_unsaid(struct agent *agent, struct str key, uint32_t count,
    bool failed, int64_t began_ns, int64_t now_ns, uint64_t *ret_generation);
/* A source counted calls that ended, and failed ones among them, which may come
 * apart. Returns the generation that let them through, if it is known. */
uint64_t gate_count(struct agent *agent, struct str key, uint64_t ended,
    uint64_t failed, int64_t now_ns);
/* So many permits were taken for calls that were not made after all: they are
 * free again. Returns how many were. */
uint32_t gate_return(struct agent *agent, struct str key, uint64_t generation,
    uint32_t n, int64_t now_ns);
/* Tells how probes ended, of all circuits: each second. */
void gates_tell(struct agent *agent, int64_t now_s);
/* How many permits the circuit's row gives this agent; without controllers, how
 * many it gives itself. */
uint32_t gate_permits(const struct agent *agent, struct str key,
    const struct row_circuit *row);
/* Which share of the calls passes instead: of CIRCUIT_ALL; 0 = none does. */
uint64_t gate_share(const struct agent *agent, struct str key,
    const struct row_circuit *row);
/* Sets at most `n` permits of a half-open circuit aside for an application that
 * will take them without asking; returns how many. */
uint32_t gate_reserve(struct agent *agent, struct str key, uint32_t n,
    int64_t now_ns);
/* So many of those set aside were taken: their time begins. */
void gate_start(struct agent *agent, struct str key, uint64_t generation,
    uint32_t n, int64_t now_ns);
/* The copy is up to date for the first time since the start. */
void gate_synced(struct agent *agent);
/* Each second. */
void gate_poll(struct agent *agent);
void gate_free(struct agent *agent);

/* -- shared.c: shared memory for applications ------------------------------ */

MUST_CHECK enum err shared_open(struct agent *agent, struct diag *diag);
void shared_close(struct agent *agent);
/* The copy changed, or a second passed: tells all circuits. */
void shared_renew(struct agent *agent);
/* Takes in what applications reported. */
void shared_drain(struct agent *agent);

/* -- actuate.c: the hook and the observer --------------------------------- */

MUST_CHECK enum err actuator_open(struct agent *agent, struct diag *diag);
void actuator_close(struct agent *agent);
/* The copy changed. */
void actuator_renew(struct agent *agent);
/* An application counted the replicas of a target; false where this agent does
 * not set it. */
bool actuator_seen(struct agent *agent, struct str key, uint64_t replicas,
    uint64_t ready);
#define ACTUATOR_UNSAID UINT64_MAX /* nobody said how many are ready */
/* [{key, replicas, revision, time, token}] of what was observed lately. */
struct value actuator_observed(const struct agent *agent, struct arena *arena);
/* [{key, result, status, signal, failures, desired, revision, time, errors}] of
 * the hook's last runs that are to be told; they are taken as told. */
struct value actuator_hooks(const struct agent *agent, struct arena *arena);

/* Can it set targets at all? */
bool actuator_can(const struct agent *agent);
/* [{key, token, revision, desired}] of the leases that this agent has by its
 * copy, with what it did last; revision 0 = nothing in this timeline. */
struct value actuator_leases(struct agent *agent, struct arena *arena);
/* The leader said, to a question of `asked_ns` (clock_boot_ns), that these
 * hold. */
void actuator_leased(struct agent *agent, struct value leases,
    int64_t asked_ns);

/* -- supply.c: statsd, scrapes, cgroups ... -------------------------------- */

MUST_CHECK enum err supply_open(struct agent *agent, struct diag *diag);
void supply_close(struct agent *agent);

/* -- reports.c: closed buckets, to every controller ----------------------- */

MUST_CHECK enum err reports_open(struct agent *agent, struct diag *diag);
void reports_close(struct agent *agent);
/* Connects anew, with new credentials. */
void reports_dial(struct agent *agent);
/* Closes the seconds that are over (with `last` this one, too) and sends. */
void reports_poll(struct agent *agent, bool last);

/* -- feed.c: what controllers publish ------------------------------------- */

MUST_CHECK enum err feed_open(struct agent *agent, struct diag *diag);
/* Says goodbye to the controller; `heard` follows when that heard it. */
void feed_bye(struct agent *agent, void (*heard)(struct agent *agent));
void feed_close(struct agent *agent);
/* Connects anew, with new credentials. */
void feed_redial(struct agent *agent);
/* How often the configured silence is borne before the next controller is tried, after
 * so many rounds in vain. Who is there and says nothing has much to do: an agent that
 * leaves begins anew elsewhere, and of many that do so none would ever be through. */
uint64_t feed_patience(uint64_t rounds, bool there);
/* Each second. */
void feed_poll(struct agent *agent);
/* Asks for the piece of a bundle or document at `offset`: policy_fetch_fn. */
void feed_fetch(struct agent *agent, const char *sha256, uint64_t offset);
/* {controller, fresh, in_sync, enrolled, silent_ms, leader_ms, generation,
 * revision, twin, tried} */
struct value feed_status(const struct agent *agent, struct arena *arena);

/* -- answer.c: how it is answered over HTTP -------------------------------- */

void answer_value(struct http_answer *answer, struct value v);
/* Each answer is counted by its status. */
void answer_count(struct agent *agent, const struct http_answer *answer);
/* What is told of a circuit. */
struct value answer_gate_value(const struct agent *agent, struct arena *arena,
    const struct gate_answer *gate);
/* Counts an answer about a circuit, and the call that it is about. */
void answer_count_gate(struct agent *agent, struct arena *arena,
    const struct gate_answer *gate);
/* The same, and writes it. */
void answer_gate(struct agent *agent, struct arena *arena,
    const struct gate_answer *gate, struct http_answer *answer);

/* -- ask.c: may this request pass? ----------------------------------------- */

enum { ASK_REQUEST_MAX = 64 << 10 }; /* bytes of what is asked */

MUST_CHECK enum err ask_open(struct agent *agent, struct diag *diag);
void ask_close(struct agent *agent);
/* POST /v1/circuits/NAME/check. True: the answer comes later. */
bool ask_check(struct agent *agent, struct str name,
    const struct http_request *request, struct http_answer *answer);

/* -- serve.c: HTTP (what is posted: intake.h) ----------------------------- */

MUST_CHECK enum err serve_open(struct agent *agent, struct diag *diag);
void serve_close(struct agent *agent);
/* Is there a state to obey, with or without controllers? */
bool serve_is_well(const struct agent *agent);
/* Who may ask this agent, at any of its addresses. */
struct http_door_config serve_door(struct agent *agent, const char *address);

/* -- methods.c: gRPC ------------------------------------------------------ */

MUST_CHECK enum err methods_open(struct agent *agent, struct diag *diag);
void methods_close(struct agent *agent);

/* -- agent.c: all together ------------------------------------------------ */

/* Opens everything on `agent->loop`, which the caller made; `config` must
 * outlive the agent. After a failure agent_close() is due as well. */
MUST_CHECK enum err agent_open(struct agent *agent,
    const struct agent_config *config, struct diag *diag);
/* Says goodbye, saves, and has the loop stopped within AGENT_STOP_MS. */
void agent_stop(struct agent *agent);
/* Closes; the loop must run once more, to its end. The agent may be opened
 * again. */
void agent_close(struct agent *agent);
