/* Reference model of the log store. It follows the writes that libraft submits
 * and that the store reports as durable, and keeps a hash in place of the data.
 *
 * Votes, appends and truncations become durable in order. A snapshot takes another
 * path through the store, and they can overtake it. */
#include <string.h>

#include "storage/raft/config_codec.h"
#include "sim.h"

/* Logs */

raft_index
model_last(const struct model_log *log)
{
	return log->first + log->entries.n - 1;
}

const struct model_entry *
model_at(const struct model_log *log, raft_index index)
{
	if (index >= log->first && index <= model_last(log))
		return &log->entries.items[index - log->first];
	return index != 0 && index == log->snapshot_index ? &log->snapshot : NULL;
}

struct sim_conf
model_conf(const struct model_log *log)
{
	const struct model_entry *last = model_at(log, model_last(log));

	return last == NULL ? (struct sim_conf){ 0 } : last->conf;
}

bool
model_has_conf(const struct disk_model *model, struct sim_conf conf)
{
	return sim_conf_equals(model_conf(&model->durable), conf) &&
	    sim_conf_equals(model_conf(&model->latest), conf) &&
	    model_conf(&model->durable).index == conf.index &&
	    model_conf(&model->latest).index == conf.index;
}

static void
log_copy(struct model_log *to, const struct model_log *from)
{
	*to = *from;
	memset(&to->entries, 0, sizeof(to->entries));
	for (size_t i = 0; i < from->entries.n; i++)
		vec_push(&to->entries, from->entries.items[i]);
}

static void
log_apply_snapshot(struct model_log *log, const struct model_write *write)
{
	size_t n;

	log->snapshot_index = write->index;
	log->snapshot = write->entry;
	if (write->trailing == 0) {
		log->first = write->index + 1;
		log->entries.n = 0;
	} else if (write->index >= log->first + write->trailing && log->entries.n != 0) {
		n = MIN(write->index + 1 - write->trailing - log->first, log->entries.n);
		log->first += n;
		log->entries.n -= n;
		memmove(log->entries.items, log->entries.items + n,
		    log->entries.n * sizeof(log->entries.items[0]));
	}
}

static void
log_apply(struct model_log *log, const struct model_write *write)
{
	switch (write->kind) {
	case LOG_WRITE_VOTE:
		log->term = write->term;
		log->vote = write->vote;
		break;
	case LOG_WRITE_APPEND:
		vec_push(&log->entries, write->entry);
		break;
	case LOG_WRITE_TRUNCATE:
		if (write->index >= log->first && write->index <= model_last(log))
			log->entries.n = write->index - log->first;
		break;
	case LOG_WRITE_SNAPSHOT:
		log_apply_snapshot(log, write);
		break;
	}
}

/* Submitted writes */

static struct model_entry
describe_entry(const struct raft_entry *entry)
{
	return (struct model_entry){ .term = entry->term,
		.hash = sim_hash(entry->buf.base, entry->buf.len) ^ entry->type };
}

static struct model_entry
describe_snapshot(const struct raft_snapshot *snapshot)
{
	return (struct model_entry){ .term = snapshot->term,
		.hash = sim_hash(snapshot->bufs[0].base, snapshot->bufs[0].len),
		.conf = sim_conf_from_raft(&snapshot->configuration,
		    snapshot->configuration_index) };
}

static void
submit(struct disk_model *model, struct model_write write)
{
	vec_push(&model->pending, write);
	log_apply(&model->latest, &write);
}

void
model_vote(struct disk_model *model, raft_term term, raft_id vote)
{
	submit(model, (struct model_write){ .kind = LOG_WRITE_VOTE, .term = term, .vote = vote });
}

void
model_append(struct disk_model *model, const struct raft_entry *entry)
{
	struct model_write write = { .kind = LOG_WRITE_APPEND,
		.index = model_last(&model->latest) + 1,
		.entry = describe_entry(entry) };
	struct raft_configuration conf;

	write.entry.conf = model_conf(&model->latest);
	if (entry->type == RAFT_CHANGE) {
		MUST(conf_decode(entry->buf.base, entry->buf.len, &conf));
		write.entry.conf = sim_conf_from_raft(&conf, write.index);
		raft_configuration_close(&conf);
	}
	submit(model, write);
}

void
model_truncate(struct disk_model *model, raft_index index)
{
	if (index != model_last(&model->latest) + 1)
		submit(model, (struct model_write){ .kind = LOG_WRITE_TRUNCATE, .index = index });
}

void
model_snapshot(struct disk_model *model, const struct raft_snapshot *snapshot, unsigned trailing)
{
	submit(model,
	    (struct model_write){ .kind = LOG_WRITE_SNAPSHOT,
		.index = snapshot->index,
		.entry = describe_snapshot(snapshot),
		.trailing = trailing });
}

/* Durable writes */

static bool
is_ordered(enum log_write_kind kind)
{
	return kind != LOG_WRITE_SNAPSHOT;
}

/* Makes the oldest pending write on the path of `kind` durable. Returns false if
 * that is not the given one. */
static bool
complete(struct disk_model *model, enum log_write_kind kind, raft_index index)
{
	for (size_t i = 0; i < model->pending.n; i++) {
		struct model_write *write = &model->pending.items[i];

		if (write->kind != kind && !(is_ordered(write->kind) && is_ordered(kind)))
			continue;
		if (write->kind != kind || write->index != index)
			return false;
		log_apply(&model->durable, write);
		memmove(write, write + 1, (--model->pending.n - i) * sizeof(*write));
		return true;
	}
	return false;
}

bool
model_on_durable(struct disk_model *model, const struct log_write *write)
{
	unsigned n = write->kind == LOG_WRITE_APPEND ? write->n_entries : 1;

	for (unsigned i = 0; i < n; i++)
		if (!complete(model, write->kind, write->index + i))
			return false;
	return true;
}

/* Restarts */

static bool
entry_equals(struct model_entry a, struct model_entry b)
{
	return a.term == b.term && a.hash == b.hash;
}

static bool
log_equals(const struct model_log *log, const struct log_state *state,
    const struct raft_snapshot *snapshot, const struct raft_entry entries[])
{
	struct model_entry loaded;

	if (log->term != state->term || log->vote != state->voted_for ||
	    log->first != state->first || model_last(log) + 1 != state->next ||
	    log->snapshot_index != state->snapshot_index)
		return false;
	for (size_t i = 0; i < log->entries.n; i++)
		if (!entry_equals(log->entries.items[i], describe_entry(&entries[i])))
			return false;
	if (snapshot == NULL)
		return true;
	loaded = describe_snapshot(snapshot);
	return entry_equals(log->snapshot, loaded) &&
	    sim_conf_equals(log->snapshot.conf, loaded.conf) &&
	    log->snapshot.conf.index == loaded.conf.index;
}

/* Sets `latest` to the durable log after the ordered writes among the first `n`
 * pending ones, and after the snapshot if `state` has it. */
static void
replay_pending(struct disk_model *model, size_t n, const struct log_state *state)
{
	vec_fini(&model->latest.entries);
	log_copy(&model->latest, &model->durable);
	for (size_t i = 0; i < model->pending.n; i++) {
		const struct model_write *write = &model->pending.items[i];
		bool survived = i < n;

		if (write->kind == LOG_WRITE_SNAPSHOT)
			survived = write->index == state->snapshot_index;
		if (survived)
			log_apply(&model->latest, write);
	}
}

static void
make_all_durable(struct disk_model *model)
{
	vec_fini(&model->durable.entries);
	log_copy(&model->durable, &model->latest);
	model->pending.n = 0;
}

bool
model_on_load(struct disk_model *model, const struct log_state *state,
    const struct raft_snapshot *snapshot, const struct raft_entry entries[])
{
	for (size_t n = 0; n <= model->pending.n; n++) {
		replay_pending(model, n, state);
		if (log_equals(&model->latest, state, snapshot, entries)) {
			make_all_durable(model);
			return true;
		}
	}
	return false;
}

/* Lifecycle */

void
model_init(struct disk_model *model, const struct raft_configuration *conf)
{
	struct raft_entry entry = { .term = 1, .type = RAFT_CHANGE };

	*model = (struct disk_model){ .latest = { .term = 1, .first = 1 } };
	if (conf != NULL) {
		MUST(raft_configuration_encode(conf, &entry.buf) == 0);
		model_append(model, &entry);
		raft_free(entry.buf.base);
	}
	make_all_durable(model);
}

void
model_copy(struct disk_model *to, const struct disk_model *from)
{
	memset(to, 0, sizeof(*to));
	log_copy(&to->durable, &from->durable);
	log_copy(&to->latest, &from->latest);
	for (size_t i = 0; i < from->pending.n; i++)
		vec_push(&to->pending, from->pending.items[i]);
}

void
model_fini(struct disk_model *model)
{
	vec_fini(&model->durable.entries);
	vec_fini(&model->latest.entries);
	vec_fini(&model->pending);
}
