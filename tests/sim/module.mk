# The simulator; see tests/sim/sim.h.
sim_sources = tests/sim/check.c tests/sim/client.c tests/sim/count.def \
	tests/sim/disk.c tests/sim/event.c tests/sim/fault.c \
	tests/sim/heap.c tests/sim/net.c tests/sim/node.c tests/sim/history.c \
	tests/sim/meet.c tests/sim/sim.h tests/sim/store.c
sim_libs = $(STORAGE_LIBS)

check_PROGRAMS += tests/sim/sim
tests_sim_sim_SOURCES = tests/sim/main.c tests/sim/play.c tests/sim/play.h \
	$(sim_sources)
tests_sim_sim_LDADD = $(sim_libs)

dist_check_SCRIPTS += tests/sim/run
TESTS += tests/sim/run
