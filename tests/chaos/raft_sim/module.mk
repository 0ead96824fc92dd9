# The deterministic Raft simulator; tests/chaos/raft_sim/sim.h has an overview.
sim_sources = tests/chaos/raft_sim/invariants.c tests/chaos/raft_sim/client.c \
	tests/chaos/raft_sim/blob.c tests/chaos/raft_sim/counters.def \
	tests/chaos/raft_sim/disk_model.c tests/chaos/raft_sim/system_calls.c \
	tests/chaos/raft_sim/membership.c \
	tests/chaos/raft_sim/disk.c tests/chaos/raft_sim/event_queue.c \
	tests/chaos/raft_sim/fault_injection.c \
	tests/chaos/raft_sim/raft_allocator.c tests/chaos/raft_sim/network.c \
	tests/chaos/raft_sim/node.c tests/chaos/raft_sim/simulation.c \
	tests/chaos/raft_sim/handshake.c tests/chaos/raft_sim/sim.h \
	tests/chaos/raft_sim/state_machine.c
sim_libs = $(STORAGE_LIBS)

check_PROGRAMS += tests/chaos/raft_sim/sim
tests_chaos_raft_sim_sim_SOURCES = tests/chaos/raft_sim/main.c tests/chaos/raft_sim/seed_runner.c \
	tests/chaos/raft_sim/seed_runner.h \
	$(sim_sources)
tests_chaos_raft_sim_sim_LDADD = $(sim_libs)

dist_check_SCRIPTS += tests/chaos/raft_sim/run
TESTS += tests/chaos/raft_sim/run
