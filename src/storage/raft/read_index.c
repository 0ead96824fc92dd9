/* Reads: the leader asks the others whether they know of a newer term.
 *
 * Who says no has not voted for another leader before it was asked. Once more than
 * half of the members said so, nobody else can have acknowledged anything before the
 * question left, and all that anybody was told is committed here: a follower may
 * have applied it before this member has, which is waited for. That is the dissertation's
 * ReadIndex (6.4); it takes no entry of the log and no disk, so that readers do not
 * hold up who writes. One question is on its way at a time, for all that came before
 * it.
 *
 * Who learns everything again has forgotten how it voted, and does not count. Where
 * no majority answers, as members of an older version do not, an entry of the log
 * decides: see take_off(). */
#include "storage/raft/conn.h"
#include "storage/raft/internal.h"

/* The question is a NUL, with which nothing of the owner's begins, and the term; the
 * answer is one of these, or nothing that is known here. */
enum { ASK_SIZE = 1 + 8, ANSWER_OLDER = 'n', ANSWER_NEWER = 'y' };

struct round {
	struct cluster *cluster;
	uint64_t term;
	struct read *reads; /* NULL = it is decided */
	size_t n_needed; /* that did not say so yet */
	size_t n_left; /* who may answer still, and the one that asks */
};

void
reads_end(struct read *read, enum err e)
{
	while (read != NULL) {
		struct read *next = read->next;

		read->done(e, read->data);
		mem_free(read);
		read = next;
	}
}

static void
on_settled(void *data)
{
	reads_end(data, OK);
}

/* What is committed is applied, and then it is read. */
static void
reads_settle(struct cluster *cluster, struct read *reads)
{
	if (applier_queued(cluster->applier) == applier_done(cluster->applier))
		reads_end(reads, OK);
	else
		applier_marker(cluster->applier, on_settled, reads);
}

/* Decides the round, where that is possible, and frees it behind its last answer. */
static void
round_turn(struct round *round)
{
	struct cluster *cluster = round->cluster;
	struct read *reads = round->reads, **last = &cluster->reads;
	bool leads = cluster_is_leader(cluster) && !cluster->quiescing &&
	    cluster_term(cluster) == round->term;

	if (reads != NULL && (round->n_needed == 0 || round->n_left == 0)) {
		round->reads = NULL;
		cluster->asks.busy = false;
		if (!leads) {
			reads_end(reads, ERR_NOTLEADER);
		} else if (round->n_needed == 0) {
			reads_settle(cluster, reads);
		} else {
			while (*last != NULL)
				last = &(*last)->next;
			*last = reads;
		}
	}
	if (round->n_left == 0)
		mem_free(round);
}

static void
on_answer(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct round *round = data;

	round->n_left--;
	if (e == OK && len == 1 && bytes[0] == ANSWER_OLDER &&
	    round->n_needed > 0)
		round->n_needed--;
	round_turn(round);
}

void
reads_ask(struct cluster *cluster)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;
	unsigned char question[ASK_SIZE] = { 0 };
	struct round *round;
	size_t n_voters = 0, n_needed = 1;

	if (cluster->asks.busy || cluster->asks.reads == NULL)
		return;
	round = mem_alloc(sizeof(*round));
	*round = (struct round){ .cluster = cluster,
		.term = cluster_term(cluster), .reads = cluster->asks.reads,
		.n_left = 1 };
	cluster->asks.reads = NULL;
	cluster->asks.n = 0;
	cluster->asks.busy = true;
	bytes_put_u64(question + 1, round->term);
	for (unsigned i = 0; i < conf->n; i++) {
		const struct raft_server *server = &conf->servers[i];

		if (server->role != RAFT_VOTER)
			continue;
		n_voters++;
		if (server->id == cluster->raft.id)
			n_needed = 0; /* it says so itself */
		else if (peers_request(cluster->peers, server->id, question,
		    sizeof(question), cluster->options.election_timeout_ms,
		    on_answer, round) == OK)
			round->n_left++;
	}
	round->n_needed = n_needed + n_voters / 2;
	round->n_left--;
	round_turn(round);
}

bool
reads_answer(struct cluster *cluster, const unsigned char *bytes, size_t len,
    struct cluster_reply *reply)
{
	unsigned char answer = ANSWER_OLDER;

	if (len != ASK_SIZE || bytes[0] != 0)
		return false;
	if (cluster->member.phase != MEMBER_WHOLE ||
	    cluster_term(cluster) > bytes_get_u64(bytes + 1))
		answer = ANSWER_NEWER;
	cluster_reply(reply, &answer, sizeof(answer));
	return true;
}
