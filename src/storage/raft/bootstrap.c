/* Data directory setup: bootstrapping a cluster (`regentd init`), joining one,
 * wiping a member for a rejoin, and forced recovery after quorum loss.
 *
 * The member file is written last, so a directory without it counts as
 * uninitialized after any crash. */
#include <errno.h>
#include <inttypes.h>
#include <raft.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/raft/io_shim.h"
#include "storage/raft/log_db.h"
#include "storage/raft/member_file.h"

static int
peer_cmp(const void *a, const void *b)
{
	const struct cluster_peer *x = a, *y = b;

	return x->id < y->id ? -1 : x->id > y->id;
}

static enum err
check_peers(uint64_t id, const struct cluster_peer peers[], size_t n_peers, struct diag *diag)
{
	struct net_address address;
	bool found = false;
	enum err e;

	if (n_peers == 0 || n_peers > CLUSTER_MEMBERS_MAX)
		return err_set(diag, ERR_INVAL, "a cluster has 1 to %d members, not %zu",
		    CLUSTER_MEMBERS_MAX, n_peers);
	for (size_t i = 0; i < n_peers; i++) {
		e = net_address_parse_remote(peers[i].address, &address, diag);
		if (e != OK)
			return e;
		if (peers[i].id == 0)
			return err_set(diag, ERR_INVAL, "a member id must be above 0");
		if (i != 0 && peers[i].id == peers[i - 1].id)
			return err_set(diag, ERR_INVAL, "member %" PRIu64 " is listed twice",
			    peers[i].id);
		for (size_t k = 0; k < i; k++)
			if (strcmp(peers[i].address, peers[k].address) == 0)
				return err_set(diag, ERR_INVAL, "two members have the address %s",
				    peers[i].address);
		found = found || peers[i].id == id;
	}
	if (!found)
		return err_set(diag, ERR_INVAL,
		    "member %" PRIu64 " is not among the members of the cluster", id);
	return OK;
}

/* Derives the cluster id from the name and members, so that all members compute
 * the same one. */
static void
make_cluster_id(const char *name, const struct cluster_peer peers[], size_t n_peers,
    unsigned char out[CLUSTER_ID_SIZE])
{
	unsigned char hash[SHA256_SIZE];
	struct buf buf = { 0 };

	buf_printf(&buf, "regent cluster %s\n", name);
	for (size_t i = 0; i < n_peers; i++)
		buf_printf(&buf, "%" PRIu64 " %s\n", peers[i].id, peers[i].address);
	sha256_bytes(buf.data, buf.len, hash);
	memcpy(out, hash, CLUSTER_ID_SIZE);
	buf_fini(&buf);
}

/* Creates a log whose first entry makes `peers` the voters. Without peers, it is empty. */
static enum err
create_log(const char *dir, const struct cluster_peer peers[], size_t n_peers, struct diag *diag)
{
	struct raft_configuration conf;
	char raft_dir[600];
	enum err e;

	shim_heap_install();
	raft_configuration_init(&conf);
	/* check_peers() has refused what libraft would refuse. */
	for (size_t i = 0; i < n_peers; i++)
		MUST(raft_configuration_add(&conf, peers[i].id, peers[i].address, RAFT_VOTER) == 0);
	snprintf(raft_dir, sizeof(raft_dir), "%s/raft", dir);
	e = log_db_create(raft_dir, n_peers != 0 ? &conf : NULL, diag);
	raft_configuration_close(&conf);
	return e;
}

bool
cluster_is_initialized(const char *dir)
{
	return member_exists(dir);
}

/* Creates a new log and a new incarnation in `phase`. */
static enum err
create_member(const char *dir, uint64_t id, const unsigned char cluster_id[CLUSTER_ID_SIZE],
    const struct cluster_peer peers[], size_t n_peers, enum member_phase phase, struct diag *diag)
{
	struct member member;
	enum err e = create_log(dir, peers, n_peers, diag);

	if (e != OK)
		return e;
	member_create(&member, dir, cluster_id, id);
	member.phase = phase;
	return member_save(&member, diag);
}

/* Validates the members and sorts them by id. */
static enum err
sort_peers(uint64_t id, const char *name, const struct cluster_peer peers[], size_t n_peers,
    struct cluster_peer sorted[CLUSTER_MEMBERS_MAX], struct diag *diag)
{
	if (strlen(name) > CLUSTER_NAME_MAX)
		return err_set(diag, ERR_INVAL, "a cluster's name has at most %d bytes",
		    CLUSTER_NAME_MAX);
	memcpy(sorted, peers, MIN(n_peers, CLUSTER_MEMBERS_MAX) * sizeof(sorted[0]));
	if (n_peers <= CLUSTER_MEMBERS_MAX)
		qsort(sorted, n_peers, sizeof(sorted[0]), peer_cmp);
	return check_peers(id, sorted, n_peers, diag);
}

enum err
cluster_check_peers(uint64_t id, const char *name, const struct cluster_peer peers[],
    size_t n_peers, struct diag *diag)
{
	struct cluster_peer sorted[CLUSTER_MEMBERS_MAX];

	return sort_peers(id, name, peers, n_peers, sorted, diag);
}

enum err
cluster_init(const char *dir, uint64_t id, const char *name, const struct cluster_peer peers[],
    size_t n_peers, struct diag *diag)
{
	struct cluster_peer sorted[CLUSTER_MEMBERS_MAX];
	unsigned char cluster_id[CLUSTER_ID_SIZE];
	enum err e;

	if (cluster_is_initialized(dir))
		return err_set(diag, ERR_EXISTS, "%s is already initialized", dir);
	e = sort_peers(id, name, peers, n_peers, sorted, diag);
	if (e != OK)
		return e;
	make_cluster_id(name, sorted, n_peers, cluster_id);
	return create_member(dir, id, cluster_id, sorted, n_peers, MEMBER_HEALTHY, diag);
}

/* Rejoining */

enum { DIR_BYTES_MAX = 511 }; /* size of member.dir, without the NUL */

/* Marker file that exists while a rejoin replaces the files, so that an
 * interrupted rejoin is resumed. */
#define REJOIN_MARKER "renews"

static bool
exists(const char *dir, const char *name)
{
	char path[600];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return access(path, F_OK) == 0;
}

/* Moves `name` to `dir`/before, or deletes it if a copy is already there. */
static enum err
move_to_backup(const char *dir, const char *name, struct diag *diag)
{
	char from[600], to[600];

	snprintf(from, sizeof(from), "%s/%s", dir, name);
	snprintf(to, sizeof(to), "%s/before/%s", dir, name);
	if (access(to, F_OK) == 0)
		return file_remove_tree(from, diag);
	if (rename(from, to) != 0 && errno != ENOENT)
		return err_errno(diag, from);
	return OK;
}

enum err
cluster_rejoin(const char *dir, uint64_t id, const char *name, const struct cluster_peer peers[],
    size_t n_peers, const char *state, struct diag *diag)
{
	struct cluster_peer sorted[CLUSTER_MEMBERS_MAX];
	unsigned char cluster_id[CLUSTER_ID_SIZE];
	const char *const names[] = { "member", "acked", "raft", state };
	struct cluster_peer known[CLUSTER_MEMBERS_MAX];
	struct member member = { .lock_fd = -1 };
	size_t n_known = member_load_group(dir, known);
	char backup_dir[600], marker[600];
	enum err e;

	/* Prefer the last known membership, which may differ from the
	 * configured one. */
	if (n_known != 0) {
		peers = known;
		n_peers = n_known;
	}
	e = sort_peers(id, name, peers, n_peers, sorted, diag);

	/* A truncated path would name another directory. */
	if (e == OK && strlen(dir) > DIR_BYTES_MAX)
		e = err_set(diag, ERR_LIMIT, "%s: at most %d bytes are allowed", dir,
		    DIR_BYTES_MAX);
	if (e == OK && n_peers == 1)
		e = err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is the only one: it has no peers to resynchronize from. "
		    "If its files are damaged, see \"Rebuild a lost cluster\" in "
		    "`regent help disaster-recovery`",
		    id);
	if (e != OK)
		return e;
	make_cluster_id(name, sorted, n_peers, cluster_id);
	if (member_load(&member, dir, NULL) == OK)
		memcpy(cluster_id, member.cluster_id, CLUSTER_ID_SIZE);
	snprintf(member.dir, sizeof(member.dir), "%s", dir);
	snprintf(backup_dir, sizeof(backup_dir), "%s/before", dir);
	snprintf(marker, sizeof(marker), "%s/" REJOIN_MARKER, dir);
	e = member_lock(&member, diag);
	/* Keep the previous copy if the last rejoin was interrupted or had not
	 * caught up. */
	if (e == OK && exists(dir, "raft") && exists(dir, "member") &&
	    member.phase != MEMBER_LOST_AGAIN && member.phase != MEMBER_REJOINING)
		e = file_remove_tree(backup_dir, diag);
	if (e == OK)
		e = file_make_dirs(backup_dir, diag);
	if (e == OK)
		e = file_write_atomic(marker, "", 0, diag);
	for (size_t i = 0; e == OK && i < ARRAY_LEN(names); i++)
		e = move_to_backup(dir, names[i], diag);
	if (e == OK)
		e = member_save_group(dir, sorted, n_peers, diag);
	if (e == OK)
		e = create_member(dir, id, cluster_id, sorted, n_peers, MEMBER_REJOINING, diag);
	if (e == OK && unlink(marker) != 0)
		e = err_errno(diag, marker);
	member_fini(&member);
	return e;
}

bool
cluster_has_previous_data(const char *dir)
{
	return exists(dir, "before/member") || exists(dir, "before/raft");
}

/* Returns true if the previous rejoin also followed a divergence, less than an hour before this
 * one. A member file is not written after it records a divergence, so its time is that of the
 * divergence, and neither waiting nor restarting changes the result. */
static bool
has_diverged_again(const char *dir)
{
	enum { INTERVAL_S = 3600 };
	char backup_dir[600], path[600], previous_path[600];
	struct stat file, previous_file;
	struct member previous;

	snprintf(backup_dir, sizeof(backup_dir), "%s/before", dir);
	snprintf(path, sizeof(path), "%s/member", dir);
	snprintf(previous_path, sizeof(previous_path), "%s/before/member", dir);
	return member_load(&previous, backup_dir, NULL) == OK &&
	    previous.phase == MEMBER_DIVERGED && stat(path, &file) == 0 &&
	    stat(previous_path, &previous_file) == 0 &&
	    llabs(file.st_mtime - previous_file.st_mtime) < INTERVAL_S;
}

bool
cluster_must_rejoin(const char *dir)
{
	struct member member;

	return exists(dir, REJOIN_MARKER) ||
	    (member_load(&member, dir, NULL) == OK &&
		(member.phase == MEMBER_LOST || member.phase == MEMBER_LOST_AGAIN ||
		    (member.phase == MEMBER_DIVERGED && !has_diverged_again(dir))));
}

enum err
cluster_force_recovery(const char *dir, struct diag *diag)
{
	struct cluster_peer known[CLUSTER_MEMBERS_MAX];
	struct member member;
	enum err e = member_load(&member, dir, diag);

	if (e == OK)
		e = member_lock(&member, diag);
	if (e != OK)
		return e;
	if (member.phase != MEMBER_HEALTHY)
		e = err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is resynchronizing and has an incomplete log", member.id);
	else if (member_load_group(dir, known) == 1)
		e = err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is the only one: there is no quorum loss to recover from",
		    member.id);
	if (e == OK) {
		member_mark_sole_survivor(&member);
		e = member_save(&member, diag);
	}
	member_fini(&member);
	return e;
}

/* Joining */

/* Creates an empty log without a cluster id. Both come from the cluster that
 * adds the member. */
static enum err
create_joining_member(const char *dir, uint64_t id, struct diag *diag)
{
	static const unsigned char no_cluster[CLUSTER_ID_SIZE];

	return create_member(dir, id, no_cluster, NULL, 0, MEMBER_JOINING, diag);
}

enum err
cluster_join(const char *dir, uint64_t id, const char *state, struct diag *diag)
{
	const char *const names[] = { "member", "acked", "raft", state };
	struct member member = { .lock_fd = -1 };
	char backup_dir[600];
	enum err e = OK;

	if (strlen(dir) > DIR_BYTES_MAX)
		return err_set(diag, ERR_LIMIT, "%s: at most %d bytes are allowed", dir,
		    DIR_BYTES_MAX);
	if (!cluster_is_initialized(dir))
		return create_joining_member(dir, id, diag);
	e = member_load(&member, dir, diag);
	if (e == OK && member.phase != MEMBER_REMOVED)
		e = err_set(diag, ERR_EXISTS,
		    "%s belongs to member %" PRIu64 ", which is in a cluster", dir, member.id);
	if (e == OK)
		e = member_lock(&member, diag);
	snprintf(backup_dir, sizeof(backup_dir), "%s/before", dir);
	if (e == OK)
		e = file_remove_tree(backup_dir, diag);
	if (e == OK)
		e = file_make_dirs(backup_dir, diag);
	/* Move the member file last, so that the directory counts as removed
	 * until then. */
	for (size_t i = ARRAY_LEN(names); e == OK && i-- > 0;)
		e = move_to_backup(dir, names[i], diag);
	if (e == OK)
		e = create_joining_member(dir, id, diag);
	member_fini(&member);
	return e;
}
