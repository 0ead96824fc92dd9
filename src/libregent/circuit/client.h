/* What the files of the applications' side share. They use no more of base than
 * memory and strings, because they are linked into other people's programs. */
#pragma once

#include <sys/types.h>

#include "base/base.h"
#include "api/shm/layout.h"
#include "regent/circuit.h"

#define CLIENT_EXPORT __attribute__((visibility("default")))

enum {
	CLIENT_RENEW_MS = 1000, /* from one look for new files to the next */
	CLIENT_IDLE_MAX = 8, /* connections that wait for a question */
};

struct client_file { /* which one is mapped; 0, 0 = none */
	dev_t dev;
	ino_t ino;
};

struct regent_circuit {
	/* The addresses stay the same until the end: another file is mapped
	 * over the one before, so that readers need no lock. Where there is no
	 * file there are zeros. */
	const struct circuit_table_map *table;
	struct circuit_ring_map *ring;
	circuit_word where; /* slot << 16 | incarnation; 0 = not found */
	_Atomic unsigned lanes; /* of the ring; 0 = there is none */
	char pad[64]; /* what is written has its own line */
	circuit_word dropped;
	_Atomic int64_t renew_ns; /* monotonic: the next look */
	_Atomic pid_t renewer; /* the process that looks, 0 = none does */
	struct client_file table_file, ring_file;
	char *dir, *name;
	_Atomic int idle[CLIENT_IDLE_MAX]; /* descriptor + 1 */
	_Atomic pid_t idle_owner; /* the process whose connections they are */
};

/* Coarse: a few milliseconds late, and cheap. */
int64_t client_now_ns(void);

/* The files are there, and the name has its place in the table? If it is time to
 * look, and nobody does. */
void client_renew(struct regent_circuit *circuit, int64_t now_ns);
/* Reserves the addresses: 0 or an error number. */
int client_map(struct regent_circuit *circuit);
void client_unmap(struct regent_circuit *circuit);

/* A slot, read whole. */
struct client_slot {
	struct circuit_mark mark;
	uint64_t numbers[CIRCUIT__NUMBERS];
};
/* False where the circuit is not in the table. `settings` may be NULL. */
bool client_read_slot(struct regent_circuit *circuit, unsigned *ret_slot,
    struct client_slot *ret, char *settings);

/* Counts one outcome in the ring; false: dropped. */
bool client_push(struct regent_circuit *circuit, uint64_t key);

/* Tells the agent of an instance's circuit that is not in the table yet; does not
 * wait for an answer. */
void client_announce(struct regent_circuit *circuit);

/* Counts a call that `answer` lets through or denies. */
void client_tell(struct regent_circuit *circuit,
    struct regent_circuit_answer *answer);

/* The whole check, without that count. `caller` may be empty. */
bool client_check(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_answer *answer);
