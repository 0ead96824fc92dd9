/* The front door of decide: from a proposal to a decision, and when a circuit
 * opens. Pure: time comes in as the tick's, nothing is read or written.
 *
 * Policy proposes, guards dispose. A guard gets the number as the guards before
 * it left it, and adds a line to the trace only when it changed the number (an
 * operator's hold is always told). What
 * guards must remember between ticks is one value of at most a few hundred
 * bytes, which is replicated with the decision; so whoever leads next goes on
 * where the last one stopped.
 *
 * Invariants (tests/unit/decide):
 *  1. A decision is within the bounds.
 *  2. Without evidence nothing is taken away, and no circuit changes.
 *  3. A number differs from that at the beginning of the period by no more than
 *     the rates allow (what was added and taken away in it counts together, as
 *     the Kubernetes HPA counts).
 *  4. One agent cannot open the circuit of others: enough must see it, and
 *     those without the worst must see it together.
 *  5. Permits of one generation never sum to more than the setting; those of
 *     the ramp, to more than its share of the calls before it opened.
 *  6. Bounds, floors and an operator's hold apart, no chain of guards gives a
 *     number outside of what lies between the proposal (of the windows that
 *     are asked, the farthest) and the number that stands; and none above what
 *     stands unless more is asked for than there are. "One less than there are"
 *     is no scale-out, however many there are that were not asked for:
 *     instances that drain, or those of a rolling update. */
#pragma once

#include "api/row/row.h"
#include "metrics/window/window.h"

/* -- settings ------------------------------------------------------------- */

enum {
	SETTING_LIST_MAX = 32, /* rows of a list among the settings */
	SETTING_NAME_MAX = 128, /* bytes of a name in one */
};

struct scale_metric { /* what is known of a metric */
	struct str name;
	bool inverse; /* half as many replicas, twice the value */
	bool optional; /* where it is absent the others decide */
	bool has_above, has_below;
	double above; /* scale-out only where one metric is above its own */
	double below; /* scale-in only where each is below its own */
};
struct scale_floor { /* at least so many between two minutes of a day */
	struct tz *tz;
	struct str zone;
	const char *version; /* of the time zones; NULL = not known */
	unsigned days; /* on which it begins: bit 0 is Sunday */
	unsigned from_min, to_min; /* from > to ends on the next day */
	uint32_t replicas;
};
struct setting_metrics {
	const struct scale_metric *rows;
	size_t n;
};
struct setting_schedule {
	const struct scale_floor *rows;
	size_t n;
};
struct setting_expects {
	const struct str *rows;
	size_t n;
};

struct scale_settings {
#define TARGET(name, unit, initial, min, max, help) int64_t name;
#define TARGET_WORD(name, words, initial, help) int64_t name;
#define TARGET_LIST(name, help) struct setting_##name name;
#include "decision/settings/settings.def"
};
struct breaker_settings {
#define CIRCUIT(name, unit, initial, min, max, help) int64_t name;
#define CIRCUIT_WORD(name, words, initial, help) int64_t name;
#include "decision/settings/settings.def"
};

/* The words, in the order of the table. */
enum { SCALE_ZERO_NEVER, SCALE_ZERO_ALLOWED };
enum { SCALE_PREFER_AVAILABILITY, SCALE_PREFER_COST };
/* Both by default, since one rise of the load is one step. A long window holds what
 * was measured before the step, and asked for 11 replicas where 6 were right. To
 * leave that out of it would do, too, but a window that begins anew with each step
 * says little when most is due. So both must ask for the first step; the short one
 * says how large it is, and alone asks for more until the long one holds nothing
 * older. Of the recorded series (contrib/bench decisions) this serves more with
 * fewer steps and replicas than the long window alone, and a flash crowd is met
 * sooner than by the Kubernetes HPA. */
enum {
	SCALE_WINDOWS_OFF,
	SCALE_WINDOWS_IN,
	SCALE_WINDOWS_BOTH,
	SCALE_WINDOWS_PANIC,
};
enum { SCALE_SELECT_MAX, SCALE_SELECT_MIN, SCALE_SELECT_DISABLED };

/* The table, for help, documents and the schema. */
struct decide_setting {
	enum row_object kind; /* whose it is */
	const char *name, *unit, *help;
	const char *words; /* "never|allowed"; NULL for numbers and lists */
	bool list;
	int64_t initial, min, max; /* of a word, its place among them */
};
const struct decide_setting *decide_setting_table(size_t *ret_n);

void scale_settings_init(struct scale_settings *settings);
void breaker_settings_init(struct breaker_settings *settings);

/* What one layer says of the settings: read once, applied at every tick.
 * Immutable. */
struct setting_layer;
/* Reads the object `map` (undefined and null say nothing). ERR_INVAL names the
 * key, and for an unknown one the nearest there is. Reads time zones. */
MUST_CHECK enum err setting_layer_new(enum row_object kind, struct value map,
    struct setting_layer **ret, struct diag *diag);
void setting_layer_free(struct setting_layer *layer); /* NULL is fine */
/* Sets what the layer says (NULL: nothing) and leaves the rest; a list is
 * replaced as a whole, and borrowed from the layer. */
void scale_settings_apply(struct scale_settings *settings,
    const struct setting_layer *layer);
void breaker_settings_apply(struct breaker_settings *settings,
    const struct setting_layer *layer);

enum { SETTING_LAYERS = 3 };
/* Where the bundle may say something of REGION/REST, from the widest to the
 * narrowest: "*", REST, and all of it. */
void setting_keys(struct str key, struct str ret[SETTING_LAYERS]);
/* What an operator's spec says of settings, as one layer: some of a circuit's
 * stand in it beside its member `settings`, and are the last word. NULL where it
 * says nothing. */
MUST_CHECK enum err setting_layer_of_spec(enum row_object kind,
    struct value spec, struct value settings, struct setting_layer **ret,
    struct diag *diag);

/* -- scaling -------------------------------------------------------------- */

enum {
	SCALE_REPLICAS_MAX = 100000,
	SCALE_SLOTS_MAX = 32, /* remembered recommendations, events */
	SCALE_SLOTS_PER_WINDOW = 30, /* a slot's width: window / this */
	SCALE_HISTORY_MAX = 5, /* past decisions that the policy sees */
	SCALE_REVERSALS_MAX = 16, /* of direction that are remembered */
	SCALE_WHAT_IF_MAX = 8, /* questions before one scale-in */
};

enum decide_answer {
	DECIDE_NUMBER, /* replicas (or, of a circuit, a verdict) */
	DECIDE_UNDEFINED, /* no opinion: keep */
	DECIDE_FAILED, /* an error, or nothing that can be used: keep */
};

struct scale_proposal {
	enum decide_answer answer;
	uint32_t replicas; /* with DECIDE_NUMBER */
	bool has_ratio; /* the policy gave one */
	double ratio;
	const char *why; /* there is no number; NULL where it goes without */
	/* Of several proposals: "cpu 7, latency 4", else NULL; and one that
	 * should have been there and is not, else NULL. */
	const char *parts, *missing;
};

/* A question to the policy about what is not so. */
struct scale_question {
	uint32_t observed; /* replicas that it sees */
	double load; /* times what metrics inverse to size are */
	bool narrow; /* with the short window's metrics */
	/* So many of the worst calls went well. */
	uint64_t forgiven;
	bool unused; /* without cpu_avg and memory_avg */
	bool filled; /* with what silent agents called, and said of gauges */
	bool unqueried; /* without what monitoring answered */
};

struct decide_evidence {
	bool warm; /* windows go back as far as they should */
	uint64_t samples; /* calls, or gauges where no calls are counted */
	double coverage;
	unsigned agents_now;
	unsigned unanswered; /* questions to monitoring without an answer */
	bool queried; /* others have one, of a minute or so in both windows */
	/* NULL, or what is known and what it is with silent agents. */
	const char *silent;
	/* Calls in a second: of the last ten seconds, and of those that were
	 * before them in the same minute. Both 0 where that is not known. */
	double rate, rate_before;
};

struct scale_input {
	const struct scale_settings *settings;
	int64_t tick_ns, period_ns; /* of ticks */
	uint64_t activation; /* of the policy; recommendations are its own */
	uint32_t desired; /* what stands */
	bool observed_known;
	uint32_t observed;
	int64_t observed_since_ns; /* that there are so many; 0 = for long */
	bool ready_known;
	uint32_t ready; /* of those observed; the others start */
	bool observe; /* another scaler acts: nothing is waited for */
	uint32_t min, max; /* the operator's */
	/* What an operator holds the target at; NULL = nothing. Text for the
	 * trace: who and why. */
	const char *hold;
	uint32_t hold_replicas;
	struct decide_evidence evidence;
	struct scale_proposal proposal;
	/* NULL, or why nothing may be taken away, and why nothing may be added:
	 * an open circuit in front of the target, or behind it. */
	const char *freeze_in, *freeze_out;
	struct scale_proposal (*propose)(void *ctx,
	    const struct scale_question *question);
	/* A metric that the policy sees; false where there is none. */
	bool (*metric)(void *ctx, struct str name, double *ret);
	void *ctx;
};

struct scale_slot { /* numbers asked for until `end_ns` */
	int64_t end_ns;
	uint32_t low, high;
};
struct scale_event { /* replicas added or taken away until `end_ns` */
	int64_t end_ns;
	uint32_t n;
};
struct scale_past { /* a decision */
	int64_t tick_ns;
	uint32_t desired, proposed;
};

/* Starts zeroed: a target that was never decided. */
struct scale_memory {
	bool used;
	uint64_t activation;
	/* Recommendations: past ones, and the one that lasts until now. */
	struct scale_slot slots[SCALE_SLOTS_MAX];
	unsigned n_slots;
	bool asked;
	uint32_t last;
	struct scale_event ups[SCALE_SLOTS_MAX], downs[SCALE_SLOTS_MAX];
	unsigned n_ups, n_downs;
	int64_t scaled_ns; /* when the number last changed; 0 = never */
	/* Not as desired since: the last progress towards it. */
	int64_t progress_ns; /* 0 = as desired, or not known */
	uint32_t progress;
	char cause[16]; /* what held the number last: a guard's name */
	int64_t start_ns; /* since when no more are ready; 0 = none start */
	uint32_t ready; /* the most since then */
	uint32_t given_up; /* of those that are not: they start no more */
	int64_t blind_ns; /* since when there is no evidence; 0 = there is */
	int64_t dropped_ns; /* when the calls fell at once; 0 = never */
	/* Which of the last ticks asked for more, or for fewer: bit 0 is the
	 * newest. */
	uint32_t up_bits, down_bits;
	int direction; /* of the last change: 1 up, -1 down, 0 none yet */
	int64_t reversals[SCALE_REVERSALS_MAX]; /* oldest first */
	unsigned n_reversals;
	/* In `observe`: does the other scaler agree, since when, and for how
	 * long it did and did not before. */
	bool compared, agrees;
	int64_t compared_ns, agreed_ns, differed_ns;
	struct scale_past history[SCALE_HISTORY_MAX]; /* oldest first */
	unsigned n_history;
};
/* Nothing but the numbers: equal memories, equal values. */
struct value scale_memory_value(struct arena *arena,
    const struct scale_memory *memory);
/* What is undefined or damaged reads as a zeroed memory; a format that is not
 * known is ERR_VERSION. */
MUST_CHECK enum err scale_memory_read(struct value value,
    struct scale_memory *ret, struct diag *diag);

/* What was asked for so far is that of `own`, which is another policy's memory of the
 * same target; what was done stays. */
void scale_memory_adopt(struct scale_memory *memory,
    const struct scale_memory *own);

struct scale_decision {
	uint32_t desired;
	uint32_t raw; /* what the policy asked for; `desired` if nothing */
	bool stuck;
	/* Of those times in which another scaler was watched. */
	bool compared, agrees;
	double agreement; /* the share in which it agreed, 0 to 1 */
	/* "raw 7", "rates 5 (at most ...)", "final 5": joined by " → " it
	 * reads as a sentence. In the arena. */
	const char *const *trace;
	size_t n_trace;
	/* Which guard held the number ("rates"), "failed", "undefined" or "";
	 * the same as memory->cause. */
	const char *cause;
};
/* Decides, and brings `memory` up to date. */
void scale_decide(struct arena *arena, const struct scale_input *input,
    struct scale_memory *memory, struct scale_decision *ret);

/* -- what is usual ----------------------------------------------------------
 *
 * A target is unusual while it is far from what it had at this hour of the last days,
 * which a text that is kept with it knows (usual.c). That is told, and changes no
 * decision. */

enum {
	USUAL_DAYS = 7, /* that are known at most */
	USUAL_APART = 2, /* replicas; what is nearer is never far */
};

/* The text with what the target has in this hour, counted from any hour on: `usual`
 * itself where that says nothing new, else a new one in the arena. */
struct str usual_add(struct arena *arena, struct str usual, int64_t hour,
    uint32_t replicas);

struct usual_band {
	unsigned days; /* of which something is known; 0 = the others are not */
	uint32_t low, high;
};
/* What the target had around this hour of the days before. */
struct usual_band usual_at(struct str usual, int64_t hour);
/* Are these replicas more than so many percent above the band, or as far below it?
 * `was` = it was so at the last tick. With 0 percent nothing is far. */
bool usual_is_far(const struct usual_band *band, uint32_t replicas,
    int64_t percent, bool was);

/* -- circuits -------------------------------------------------------------
 *
 * A circuit is allowed to help only. The policy says whether something is wrong,
 * and enough agents must agree. What is done then follows from the calls:
 *
 *	most are not answered	none pass for a while (open), then some probes
 *				(half open) until these go well. An operator's
 *				settings say for how long, and how many.
 *	fewer fail, or some	a trial (half open): half of what is still answered
 *	probes go well		passes. If fewer fail now, it helps. If as many
 *				do, denying cures nothing: all pass again, and it
 *				is not tried again for ten minutes, then longer.
 *				It is closed then, or half open as long as half or
 *				more fail.
 *	it helped, or probes	a limit (half open): as many calls pass as were
 *	went well		seen to be answered, and more from time to time,
 *				until all fit (closed).
 *
 * What the policy finds wrong beside failed and slow calls (a percentile, the
 * hour) no trial can judge: it opens the circuit as in the first row. */

enum breaker_mode {
	BREAKER_AUTO,
	BREAKER_HELD_OPEN,
	BREAKER_HELD_CLOSED,
	BREAKER_SHADOW, /* decided, and calls go on all the same */
};
enum breaker_stage { /* of ROW_HALF_OPEN */
	BREAKER_PROBES, /* and their ramp: permits that are counted */
	BREAKER_TRIAL, /* a share: does it help? */
	BREAKER_LIMIT, /* a share: as much as is answered */
	BREAKER_TOLD, /* the share that the policy answered */
	BREAKER_VAIN, /* all: most fail, however few pass */
};
enum {
	BREAKER_VOTERS_MAX = 256, /* of more agents a sample is asked */
	BREAKER_LEVEL_MAX = 20, /* doublings of the open time */
	BREAKER_RAMP_MAX = 1000000, /* calls of one step of the ramp */
	BREAKER_SUDDEN_S = 3, /* most failed in these: it opens at once */
};

/* What callers meet, whatever the machine would do: the one place that says so.
 * Nobody obeys a circuit in shadow. */
enum row_state breaker_effective(enum breaker_mode mode, enum row_state state);

/* The replicated state of one circuit. */
struct breaker {
	enum row_state state;
	enum breaker_mode mode;
	int64_t since_ns; /* of the state */
	/* Of OPEN; of HALF_OPEN its first deadline, or the end of the ramp's
	 * step. */
	int64_t open_until_ns;
	uint64_t opens; /* ever */
	uint64_t generation; /* of words to the agents that let calls through */
	/* Memory. */
	unsigned level; /* doublings of the open time so far, less the decay */
	uint64_t carried; /* probes that went well in earlier generations */
	int64_t asked_ns; /* PROBES: when calls were first seen; 0 */
	unsigned step; /* PROBES: 0, else of the ramp */
	uint64_t before; /* calls in 1,000 s, before it opened */
	int64_t down_ns; /* OPEN and PROBES: since when nothing goes well */
	enum breaker_stage stage;
	/* Of the share: calls a second, or shares from 0 to 1, all in
	 * thousandths, so that they are the same after they were written. */
	double share; /* percent of the calls that pass */
	double limit; /* calls that pass */
	double next; /* ... if it helps, or when probes went well */
	double top; /* that were seen to be answered */
	double was; /* share that failed before fewer calls passed */
	double base; /* share that fails however few pass ... */
	int64_t again_ns; /* ... for which nothing is tried until then */
	unsigned trials; /* that did not help, one after the other */
	int64_t word_ns; /* when `limit` was last changed */
	int64_t turned_ns; /* when `share` last followed the callers */
	int64_t grow_ns; /* the limit does not grow before */
	int64_t calm_ns; /* calls pile up: counted since then */
	/* Steps up and down, one after the other; of PROBES, those that failed. */
	unsigned better, worse;
	/* Since when an operator holds it closed though it was not; 0. */
	int64_t held_ns;
};
struct value breaker_memory_value(struct arena *arena,
    const struct breaker *breaker);
/* As scale_memory_read. */
MUST_CHECK enum err breaker_memory_read(struct value value,
    struct breaker *breaker, struct diag *diag);

struct breaker_permit { /* probes that one agent may let through */
	struct str agent;
	uint32_t n;
};

/* The last minute of calls, the newest second last: all of them, and those that
 * were let through under the newest generation. */
struct breaker_flows {
	struct signal_flow all[SIGNAL_SECONDS], word[SIGNAL_SECONDS];
};

struct breaker_verdict { /* the policy's */
	bool open;
	bool has_admit; /* it says which share of the calls may pass, */
	double admit; /* from 0 to 1 */
};

struct breaker_input {
	const struct breaker_settings *settings;
	struct str key;
	int64_t tick_ns;
	struct decide_evidence evidence; /* of the window, samples = calls */
	uint64_t bad; /* calls of these that failed or were slow */
	uint64_t in_a_row; /* calls that failed one after the other */
	unsigned bound; /* agents that are expected to report it */
	bool local; /* each agent opens its own: nothing is decided here */
	bool apart; /* of one instance: callers have others to go to */
	/* Is something wrong, by the calls of the window, or (`sudden`) of the
	 * last BREAKER_SUDDEN_S? DECIDE_NUMBER where the policy has a verdict.
	 * Asked while the circuit is closed, and of a share that it told. */
	enum decide_answer (*judge)(void *ctx, bool sudden,
	    struct breaker_verdict *ret);
	/* The agents that saw calls, and whether the policy would open the
	 * circuit for what one of them saw, or for other sums of all (agent
	 * ""). Asked only if it wants it open, and of the same calls. */
	size_t (*voters)(void *ctx, const struct signal_share **ret_shares);
	bool (*agrees)(void *ctx, const struct signal_share *share);
	/* Asked only if calls fail, or a share of them passes. */
	const struct breaker_flows *(*flows)(void *ctx);
	void *ctx;
	/* HALF_OPEN: outcomes of this generation's probes, and whether calls
	 * were made or turned away since it began. */
	uint64_t probes_ok, probes_failed;
	bool demand;
	uint64_t rate; /* calls in 1,000 s of the window */
	/* The agents with what they called and turned away in the last
	 * seconds, by name, and how many seconds that were. Asked only for the
	 * ramp. */
	size_t (*demands)(void *ctx, const struct signal_share **ret_shares,
	    unsigned *ret_seconds);
	/* The agents that may be given permits; those with calls to make
	 * first. Asked only when there are permits to give. */
	size_t (*agents)(void *ctx, const struct str **ret_agents,
	    size_t *ret_n_first);
};

struct breaker_decision {
	bool changed; /* state, permits or share: a decision */
	bool asked; /* the policy was */
	enum decide_answer answer; /* then */
	const char *kept; /* why it is not open, though it may be: "", "evidence",
			   * "quorum", "failed" or "no_help" */
	bool in_vain; /* it was found just now that denying does not help */
	const char *reason; /* "" where nothing changed */
	const char *const *trace;
	size_t n_trace;
	/* With a new generation; sums to at most settings->permits, or in the
	 * ramp to `share` percent of the calls of its `over_ms`. */
	const struct breaker_permit *permits;
	size_t n_permits;
	double share; /* percent of the calls that pass; 0 = only permits do */
	int64_t over_ms; /* in which permits are to be used; 0 = at once */
};
/* One tick of the machine: changes `breaker`. */
void breaker_decide(struct arena *arena, const struct breaker_input *input,
    struct breaker *breaker, struct breaker_decision *ret);

/* Shares out `n` permits over the first `n_first` agents, which have calls to
 * make, or over all where those are none: each as much as the others (one more
 * at most); who gets more, or any at all, by the hash of key, generation and
 * agent. Pairs by agent; sum <= n. */
size_t breaker_share(struct arena *arena, struct str key, uint64_t generation,
    uint32_t n, const struct str *agents, size_t n_agents, size_t n_first,
    const struct breaker_permit **ret);
/* Shares out `n` permits in proportion to what each called and turned away;
 * what is left over goes to the largest remainders, and then by name. Pairs as
 * the shares; sum = n, or 0 where nobody called. */
size_t breaker_apportion(struct arena *arena, uint64_t n,
    const struct signal_share *shares, size_t n_shares,
    const struct breaker_permit **ret);
/* The longest time that it stays open, also where no operator sets one. */
int64_t breaker_longest_ms(const struct breaker_settings *settings);
/* How long the circuit stays open the `opens`-th time at this level, where each
 * failed try doubles it. */
int64_t breaker_open_ns(const struct breaker_settings *settings, struct str key,
    uint64_t opens, unsigned level);
