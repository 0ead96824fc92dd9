# Regent's non-recursive Makefile. Each subsystem lists its files in a module.mk.
# tests/lint/layers.py enforces the dependencies between the subsystems.
ACLOCAL_AMFLAGS = -I build-aux/m4

AM_CPPFLAGS = -D_GNU_SOURCE -I$(srcdir)/src -I$(srcdir)/include -I$(srcdir)/tests \
	-I$(builddir) -I$(builddir)/src --embed-dir=$(builddir) \
	$(ARCHIVE_CFLAGS) $(CMOCKA_CFLAGS) $(CRYPTO_CFLAGS) $(CURL_CFLAGS) $(SECCOMP_CFLAGS) \
	$(MICROHTTPD_CFLAGS) $(MSGPACK_CFLAGS) $(NGHTTP2_CFLAGS) $(SNAPPY_CFLAGS) $(TLS_CFLAGS) \
	$(UV_CFLAGS) $(YAML_CFLAGS) $(ZLIB_CFLAGS) $(ZSTD_CFLAGS) $(CMARK_CFLAGS)
# Fused multiply-add rounds differently, so decisions would depend on the processor.
AM_CFLAGS = -std=c23 -ffp-contract=off -Wall -Wextra -Wshadow -Wstrict-prototypes \
	-Wmissing-prototypes -Wpointer-arith -Wwrite-strings -Wundef \
	-Wformat=2 -Wvla -Wno-missing-field-initializers -fno-strict-aliasing \
	$(HARDENING_CFLAGS) $(DEV_CFLAGS)
# Only the adapter for RE2 is C++. The standard comes after RE2's flags, which may name another.
AM_CXXFLAGS = $(RE2_CFLAGS) -std=c++23 -Wall -Wextra $(HARDENING_CFLAGS) $(DEV_CFLAGS)
AM_LDFLAGS = -Wl,--as-needed $(HARDENING_LDFLAGS) $(DEV_LDFLAGS)
# Flags for libregent and for the subsystems that are linked into it.
SHARED_CFLAGS = -fPIC -fvisibility=hidden
# Libraries are static unless they override these flags, as src/libregent does.
AM_LIBTOOLFLAGS = --tag=disable-shared

bin_PROGRAMS =
sbin_PROGRAMS =
noinst_PROGRAMS =
noinst_LTLIBRARIES =
lib_LTLIBRARIES =
check_PROGRAMS =
dist_check_SCRIPTS =
dist_man_MANS =
TESTS =
EXTRA_DIST =
BUILT_SOURCES =
# The generated files that sources in src embed or include.
generated_inputs =
CLEANFILES = $(generated_inputs)
DISTCLEANFILES =

regentincludedir = $(includedir)/regent
regentinclude_HEADERS = include/regent/rego.h include/regent/version.h

# Link flags per subsystem: its own library, followed by those that it uses.
BASE_LIBS = src/base/libbase.la $(CRYPTO_LIBS) -lpthread -lm
# `value` compiles the templates in msgpack-c's headers, and needs none of its symbols.
VALUE_LIBS = src/value/libvalue.la $(YAML_LIBS) $(MPFR_LIBS) $(GMP_LIBS) $(BASE_LIBS)
API_LIBS = src/api/libapi.la $(VALUE_LIBS)
NET_LIBS = src/net/libnet.la $(TLS_LIBS) $(NGHTTP2_LIBS) $(ZLIB_LIBS) $(UV_LIBS) \
	$(MICROHTTPD_LIBS) $(CURL_LIBS) $(NNG_LIBS) $(API_LIBS)
REGO_LIBS = src/rego/librego.la $(RE2_LIBS) -lstdc++ $(UNISTRING_LIBS) $(CURL_LIBS) $(VALUE_LIBS)
BUNDLE_LIBS = src/opa/libbundle.la $(ARCHIVE_LIBS) $(REGO_LIBS)
OPA_LIBS = src/opa/libopa.la $(BUNDLE_LIBS) $(NET_LIBS)
METRICS_LIBS = src/metrics/libmetrics.la $(SNAPPY_LIBS) $(NET_LIBS)
KUBERNETES_LIBS = src/kubernetes/libkubernetes.la $(NET_LIBS)
DECISION_LIBS = src/decision/libdecision.la $(BUNDLE_LIBS) $(METRICS_LIBS)
STORAGE_LIBS = src/storage/libstorage.la $(RAFT_LIBS) $(LMDB_LIBS) $(ZSTD_LIBS) $(NET_LIBS)
DAEMON_LIBS = src/daemon/libdaemon.la $(SECCOMP_LIBS) $(NET_LIBS)
CONTROLLER_LIBS = src/controller/libcontroller.la $(DAEMON_LIBS) $(STORAGE_LIBS) \
	$(KUBERNETES_LIBS) $(DECISION_LIBS) $(OPA_LIBS)
AGENT_LIBS = src/agent/libagent.la $(KUBERNETES_LIBS) $(DAEMON_LIBS) $(DECISION_LIBS) $(OPA_LIBS)
CLI_LIBS = $(KUBERNETES_LIBS) $(STORAGE_LIBS) $(DECISION_LIBS) $(OPA_LIBS)

# Every unit test links cmocka and the harness. The program is never built; it
# exists only to give automake a rule for the harness's object file.
TEST_LIBS = tests/unit/harness.$(OBJEXT) $(CMOCKA_LIBS)
EXTRA_PROGRAMS = tests/unit/harness
tests_unit_harness_SOURCES = tests/unit/harness.c tests/unit/harness.h

include src/base/module.mk
include src/value/module.mk
include src/api/module.mk
include src/net/module.mk
include src/rego/module.mk
include src/opa/module.mk
include src/metrics/module.mk
include src/kubernetes/module.mk
include src/decision/module.mk
include src/storage/module.mk
include src/libregent/module.mk
include src/cli/module.mk

# configure --disable-daemons omits the daemons and everything that tests them.
if DAEMONS
include src/daemon/module.mk
include src/controller/module.mk
include src/agent/module.mk

include tests/system/module.mk
include tests/integration/clients/module.mk
include tests/integration/peers/module.mk
include tests/integration/kubernetes/module.mk
include tests/chaos/module.mk
include tests/endurance/module.mk
include tests/unit/storage/module.mk
include tests/unit/daemon/module.mk
include tests/unit/controller/module.mk
include tests/unit/agent/module.mk
include tests/unit/libraries/module.mk
include tests/chaos/raft_sim/module.mk
include tests/bench/module.mk
include deploy/module.mk

dist-hook:
	rm -f $(distdir)/src/base/commit.txt
	$(srcdir)/src/base/identity.sh $(srcdir) >$(distdir)/src/base/commit.txt
else
dist-hook:
	@echo "cannot make a complete tarball: configure without --disable-daemons" >&2; exit 1
endif

include tests/unit/base/module.mk
include tests/unit/value/module.mk
include tests/unit/api/module.mk
include tests/unit/net/module.mk
include tests/unit/rego/module.mk
include tests/unit/opa/module.mk
include tests/unit/metrics/module.mk
include tests/unit/decision/module.mk
include tests/unit/libregent/module.mk
include tests/unit/cli/module.mk
include tests/system/cli/module.mk
include tests/conformance/module.mk
include tests/fuzz/module.mk
include tests/lint/module.mk
include tests/integration/contrib/module.mk
include tests/lib/module.mk
include policies/module.mk
include contrib/module.mk

.PHONY: bench-smoke check-rego

if LIBFUZZER
FUZZ_MAIN =
LIBFUZZER_FLAG = -fsanitize=fuzzer
else
FUZZ_MAIN = tests/fuzz/replay.c
LIBFUZZER_FLAG =
endif

AM_TESTS_ENVIRONMENT = srcdir='$(abs_srcdir)'; builddir='$(abs_builddir)'; \
	LSAN_OPTIONS="suppressions=$(abs_srcdir)/tests/lib/lsan.supp:print_suppressions=0"; \
	TSAN_OPTIONS="suppressions=$(abs_srcdir)/tests/lib/tsan.supp"; \
	PATH="$(abs_srcdir)/tests/lib/bin:$$PATH"; \
	export srcdir builddir PATH LSAN_OPTIONS TSAN_OPTIONS;

EXTRA_DIST += .ci/run .clang-format .editorconfig .git-blame-ignore-revs .gitattributes \
	ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md LICENSE README.md SECURITY.md \
	.dockerignore .mdformat.toml .github

# A test that hangs fails after this many seconds, and the run continues.
LOG_COMPILER = timeout
AM_LOG_FLAGS = 1200
TEST_EXTENSIONS = .py
PY_LOG_COMPILER = timeout
AM_PY_LOG_FLAGS = 900 $(srcdir)/tests/lib/py

# pytest's cache of failed tests, which tests/lib/py uses for retries.
clean-local:
	rm -rf tests/cache
