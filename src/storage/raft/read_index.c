/* Linearizable reads with ReadIndex (Raft dissertation, section 6.4), which
 * needs no log entry and no disk write.
 *
 * The leader sends its term to the voters. If a majority knows no newer term,
 * no other leader can have acknowledged a write before the round began, and the
 * reader only waits for committed entries to be applied. One round runs at a time
 * and serves all reads queued before it.
 *
 * A rejoining member has lost its votes and does not count. If no majority
 * confirms, the reads fall back to a log entry (propose_next()). */
#include "storage/raft/conn.h"
#include "storage/raft/internal.h"

/* A request is a NUL, which no request of the owner starts with, and the term.
 * The response is one of these bytes. */
enum { REQUEST_SIZE = 1 + 8, TERM_CONFIRMED = 'n', TERM_OUTDATED = 'y' };

struct round {
	struct cluster *cluster;
	uint64_t term;
	struct read *reads; /* NULL once the round is decided */
	size_t n_needed; /* confirmations still needed */
	size_t n_left; /* outstanding responses, plus one while sending */
};

void
reads_end(struct read *read, enum err e, uint64_t index)
{
	while (read != NULL) {
		struct read *next = read->next;

		read->done(e, index, read->data);
		mem_free(read);
		read = next;
	}
}

/* Returns the last committed command entry, or 0 if it is applied. */
static uint64_t
unapplied_index(const struct cluster *cluster)
{
	return cluster->fsm.queued > cluster->applied ? cluster->fsm.queued : 0;
}

/* Decides the round if possible, and frees it after its last response. */
static void
round_step(struct round *round)
{
	struct cluster *cluster = round->cluster;
	struct read *reads = round->reads, **last = &cluster->reads;
	bool leads = cluster_is_leader(cluster) && !cluster->quiescing &&
	    cluster_term(cluster) == round->term;

	if (reads != NULL && (round->n_needed == 0 || round->n_left == 0)) {
		round->reads = NULL;
		cluster->read_index.busy = false;
		if (!leads) {
			reads_end(reads, ERR_NOTLEADER, 0);
		} else if (round->n_needed == 0) {
			reads_end(reads, OK, unapplied_index(cluster));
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
on_response(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct round *round = data;

	round->n_left--;
	if (e == OK && len == 1 && bytes[0] == TERM_CONFIRMED && round->n_needed > 0)
		round->n_needed--;
	round_step(round);
}

void
read_index_start(struct cluster *cluster)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;
	unsigned char request[REQUEST_SIZE] = { 0 };
	struct round *round;
	size_t n_voters = 0, n_needed = 1;

	if (cluster->read_index.busy || cluster->read_index.reads == NULL)
		return;
	round = mem_alloc(sizeof(*round));
	*round = (struct round){ .cluster = cluster,
		.term = cluster_term(cluster),
		.reads = cluster->read_index.reads,
		.n_left = 1 };
	cluster->read_index.reads = NULL;
	cluster->read_index.n = 0;
	cluster->read_index.busy = true;
	bytes_put_u64(request + 1, round->term);
	for (unsigned i = 0; i < conf->n; i++) {
		const struct raft_server *server = &conf->servers[i];

		if (server->role != RAFT_VOTER)
			continue;
		n_voters++;
		if (server->id == cluster->raft.id)
			n_needed = 0; /* the leader confirms itself */
		else if (peers_request(cluster->peers, server->id, request, sizeof(request),
			     cluster->options.election_timeout_ms, on_response, round) == OK)
			round->n_left++;
	}
	round->n_needed = n_needed + n_voters / 2;
	round->n_left--;
	round_step(round);
}

bool
read_index_respond(struct cluster *cluster, const unsigned char *bytes, size_t len,
    struct cluster_reply *reply)
{
	unsigned char response = TERM_CONFIRMED;

	if (len != REQUEST_SIZE || bytes[0] != 0)
		return false;
	if (cluster->member.phase != MEMBER_HEALTHY ||
	    cluster_term(cluster) > bytes_get_u64(bytes + 1))
		response = TERM_OUTDATED;
	cluster_reply(reply, &response, sizeof(response));
	return true;
}
