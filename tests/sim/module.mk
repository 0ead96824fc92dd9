# The deterministic Raft simulator; tests/sim/sim.h has an overview.
sim_sources = tests/sim/invariants.c tests/sim/client.c tests/sim/counters.def \
	tests/sim/disk.c tests/sim/event_queue.c tests/sim/fault_injection.c \
	tests/sim/raft_allocator.c tests/sim/network.c tests/sim/node.c tests/sim/simulation.c \
	tests/sim/handshake.c tests/sim/sim.h tests/sim/state_machine.c
sim_libs = $(STORAGE_LIBS)

check_PROGRAMS += tests/sim/sim
tests_sim_sim_SOURCES = tests/sim/main.c tests/sim/seed_runner.c tests/sim/seed_runner.h \
	$(sim_sources)
tests_sim_sim_LDADD = $(sim_libs)

dist_check_SCRIPTS += tests/sim/run
TESTS += tests/sim/run
