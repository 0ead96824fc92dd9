/* Finds the replicas of a budget's member that have missed ready_timeout, so that they yield.
 *
 * A member with 3 ready replicas wants 11, and a broken release keeps the other 8 from starting:
 *
 *   time             size   unready   withheld   demand
 *   0:00             11     0         0          11       It has displaced a lower priority.
 *   5:00             11     8         8          3        That member takes the 8 back.
 *   5:10             3      0         8          3
 *   8:00             3      0         8          4        One replica tests the release.
 *   once it is ready 4      0         0          11
 *
 * Without `withheld`, the member would displace the other one again as soon as it had yielded.
 * The guard `settle` also counts late replicas, but does not wait for one that fails after its
 * start. That suits a step, whereas here every restart would cost a replica. */
#include "decision/budget/member.h"

static int64_t
timeout_ns(const struct target_ctx *d)
{
	/* A target that waits for no replica must still get the time to start one. */
	return S_TO_NS(d->settings.ready_s != 0 ? d->settings.ready_s : d->settings.progress_s);
}

static bool
has_started_replica(const struct target_ctx *d, const struct budget_claim *previous, uint32_t ready)
{
	bool has_all_awaited = previous->awaited != 0 && ready >= previous->awaited;
	/* A slow update keeps some replicas unready, but never the same ones. */
	bool is_updating = d->rolling && d->in.ready > d->before.ready;

	return has_all_awaited || is_updating || d->claim.unready < previous->unready;
}

/* Takes all that the member lacks out of its demand. */
static void
withhold(struct target_ctx *d, const struct budget_claim *previous, uint32_t ready)
{
	d->claim.withheld = MAX(previous->wanted, d->claim.size) - ready;
	d->claim.timed_out_ns = d->in.tick_ns;
}

/* Counts the awaited replicas as unready. Those that were ordered later have the rest of their own
 * time. */
static void
time_out(struct target_ctx *d, uint32_t size, uint32_t ready)
{
	struct budget_claim *claim = &d->claim;

	claim->unready += claim->awaited - ready;
	claim->awaited = ready + claim->unready < size ? size - claim->unready : 0;
	claim->awaited_ns = claim->awaited != 0 ? MAX(claim->awaited_ns, d->memory->scaled_ns) : 0;
}

void
target_track_unready(struct target_ctx *d, const struct budget_claim *previous)
{
	const struct scale_input *in = &d->in;
	struct budget_claim *claim = &d->claim;
	/* An HPA that applies the decisions may ignore a small difference. */
	uint32_t size = in->delegated ? MIN(claim->size, wanted_replicas(in)) : claim->size;
	uint32_t ready = MIN(serving_replicas(in), size);
	bool has_started;

	if (in->observe)
		return;
	claim->withheld = previous->withheld;
	claim->timed_out_ns = previous->timed_out_ns;
	if (!in->observed_known)
		return;
	claim->unready = MIN(previous->unready, size - ready);
	has_started = has_started_replica(d, previous, ready);
	if (has_started)
		claim->withheld = claim->unready;
	if (claim->withheld == 0)
		claim->timed_out_ns = 0;
	if (ready + claim->unready == size) {
		/* A higher need that finds no room must not keep the unready replicas for good. */
		if (claim->unready != 0 && in->tick_ns - claim->timed_out_ns >= timeout_ns(d))
			withhold(d, previous, ready);
		return;
	}
	claim->awaited = size - claim->unready;
	claim->awaited_ns = in->tick_ns;
	if (has_started || previous->awaited == 0)
		return;
	claim->awaited = MIN(claim->awaited, previous->awaited);
	claim->awaited_ns = previous->awaited_ns;
	if (in->tick_ns - claim->awaited_ns < timeout_ns(d))
		return;
	time_out(d, size, ready);
	withhold(d, previous, ready);
}

uint32_t
target_startable_replicas(const struct target_ctx *d)
{
	const struct budget_claim *claim = &d->claim;
	bool may_test = claim->unready == 0 && claim->awaited == 0 &&
	    d->in.tick_ns - claim->timed_out_ns >= BUDGET_PREEMPTION_PAUSE_S * NS_PER_S;
	uint32_t trusted = claim->wanted - MIN(claim->withheld, claim->wanted);

	/* One broken replica among many must not keep the member from a need that rises later. */
	return trusted > claim->size ? trusted : claim->size - claim->unready + may_test;
}
