# tests/system: tests with real processes, in Python; `run` starts pytest.
# Those that take longest begin first.
system_tests = \
	tests/system/test_decide.py \
	tests/system/test_lease.py \
	tests/system/test_agents.py \
	tests/system/test_cluster.py \
	tests/system/test_disks.py \
	tests/system/test_members.py \
	tests/system/test_senders.py \
	tests/system/test_signals.py \
	tests/system/test_board.py \
	tests/system/test_bundles.py \
	tests/system/test_data.py \
	tests/system/test_decision_log.py \
	tests/system/test_ext_authz.py \
	tests/system/test_pins.py \
	tests/system/test_backup.py \
	tests/system/test_formats.py \
	tests/system/test_upgrade.py \
	tests/system/test_pki.py \
	tests/system/test_pki_agents.py \
	tests/system/test_http.py \
	tests/system/test_history.py \
	tests/system/test_rollout.py \
	tests/system/test_viewer.py \
	tests/system/test_enrol.py \
	tests/system/test_prometheus.py \
	tests/system/test_applications.py \
	tests/system/test_programs.py \
	tests/system/test_deprecated.py \
	tests/system/test_refusal.py \
	tests/system/test_garbage.py \
	tests/system/test_alerts.py \
	tests/system/test_readme.py \
	tests/system/test_reference.py \
	tests/system/test_people.py \
	tests/system/test_operate.py
TESTS += $(system_tests)
dist_check_SCRIPTS += tests/system/run
EXTRA_DIST += tests/data/make tests/data/0.1.0.zip
EXTRA_DIST += $(system_tests) \
	tests/system/conftest.py \
	tests/system/fleet.py \
	tests/system/flood.py \
	tests/system/proxy.py \
	tests/system/wire.py

check_PROGRAMS += tests/system/stranger
tests_system_stranger_SOURCES = tests/system/stranger.c
tests_system_stranger_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS)
tests_system_stranger_LDADD = $(NET_LIBS)

# What failed the last time, for `run`.
clean-local:
	rm -rf tests/cache

# regentd of the next version, for upgrades: what is compiled anew takes the place of
# what the libraries have.
check_PROGRAMS += tests/system/regentd-next
EXTRA_DIST += tests/system/next.h
tests_system_regentd_next_SOURCES = src/controller/main.c \
	src/controller/rpc/admin_server.c \
	src/controller/handlers/status.c \
	src/controller/controller.c \
	src/controller/replica/replica.c \
	src/storage/state/command.c
tests_system_regentd_next_CFLAGS = $(AM_CFLAGS) \
	-include $(srcdir)/tests/system/next.h
tests_system_regentd_next_LDADD = $(CONTROLLER_LIBS)
