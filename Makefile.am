# Regent, built by one non-recursive Makefile. The order of the folders below
# *is* the architecture: each may use those above it, never those below it.
ACLOCAL_AMFLAGS = -I build-aux/m4

AM_CPPFLAGS = -D_GNU_SOURCE -I$(srcdir)/src -I$(srcdir)/include -I$(builddir)
AM_CFLAGS = -std=c11 -Wall -Wextra -Wshadow -Wstrict-prototypes \
	-Wmissing-prototypes -Wpointer-arith -Wwrite-strings -Wundef \
	-Wformat=2 -Wvla -Wno-missing-field-initializers -fno-strict-aliasing $(DEV_CFLAGS)
AM_LDFLAGS = $(DEV_LDFLAGS)
# For the folders that libregent is made of, too.
SHARED_CFLAGS = -fPIC -fvisibility=hidden
# What is shared (src/libregent) says so itself.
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
CLEANFILES =
DISTCLEANFILES =

regentincludedir = $(includedir)/regent
regentinclude_HEADERS = include/regent/circuit.h include/regent/compiled.h \
	include/regent/rego.h include/regent/version.h

# What to link for a folder: its library, and those below it.
BASE_LIBS = src/base/libbase.la -lpthread -lm
PKI_LIBS = src/pki/libpki.la $(BASE_LIBS)
VALUE_LIBS = src/value/libvalue.la $(MPFR_LIBS) $(GMP_LIBS) $(BASE_LIBS)
ROW_LIBS = src/row/librow.la $(VALUE_LIBS)
REGO_LIBS = src/rego/librego.la $(YAML_LIBS) $(VALUE_LIBS)
FETCH_LIBS = src/fetch/libfetch.la $(REGO_LIBS)
BUNDLE_LIBS = src/bundle/libbundle.la $(REGO_LIBS)
SIGNAL_LIBS = src/signal/libsignal.la $(VALUE_LIBS)
DECIDE_LIBS = src/decide/libdecide.la src/row/librow.la $(SIGNAL_LIBS)
PIPELINE_LIBS = src/pipeline/libpipeline.la src/decide/libdecide.la \
	src/row/librow.la src/signal/libsignal.la $(BUNDLE_LIBS)
CIRCUIT_LIBS = src/circuit/libcircuit.la $(BASE_LIBS)
LOOP_LIBS = src/loop/libloop.la src/circuit/libcircuit.la $(PIPELINE_LIBS)
HISTORY_LIBS = src/history/libhistory.la $(ZSTD_LIBS) $(BASE_LIBS)
STORE_LIBS = src/store/libstore.la $(LMDB_LIBS) $(BASE_LIBS)
WIRE_LIBS = src/wire/libwire.la $(VALUE_LIBS)
NET_LIBS = src/net/libnet.la src/wire/libwire.la $(UV_LIBS) $(NNG_LIBS) \
	$(VALUE_LIBS)
CLUSTER_LIBS = src/cluster/libcluster.la src/net/libnet.la \
	src/store/libstore.la src/wire/libwire.la $(RAFT_LIBS) $(UV_LIBS) \
	$(NNG_LIBS) $(LMDB_LIBS) $(VALUE_LIBS)
STATE_LIBS = src/state/libstate.la src/store/libstore.la src/wire/libwire.la \
	$(LMDB_LIBS) $(ROW_LIBS)
HTTP_LIBS = src/http/libhttp.la src/net/libnet.la src/wire/libwire.la \
	$(UV_LIBS) $(NNG_LIBS) $(REGO_LIBS)
LEDGER_LIBS = src/ledger/libledger.la $(HTTP_LIBS)
GRPC_LIBS = src/grpc/libgrpc.la $(NGHTTP2_LIBS) src/pki/libpki.la \
	$(HTTP_LIBS)
OPA_LIBS = src/opa/libopa.la src/ledger/libledger.la src/http/libhttp.la src/net/libnet.la \
	src/pki/libpki.la src/wire/libwire.la $(UV_LIBS) $(NNG_LIBS) \
	$(BUNDLE_LIBS)
SOURCE_LIBS = src/source/libsource.la src/row/librow.la \
	src/http/libhttp.la \
	src/signal/libsignal.la src/net/libnet.la src/wire/libwire.la \
	$(SNAPPY_LIBS) $(UV_LIBS) $(NNG_LIBS) $(VALUE_LIBS)
CONTROLLER_LIBS = src/controller/libcontroller.la \
	src/history/libhistory.la $(ZSTD_LIBS) \
	src/daemon/libdaemon.la src/opa/libopa.la src/ledger/libledger.la \
	src/grpc/libgrpc.la $(NGHTTP2_LIBS) src/http/libhttp.la \
	src/state/libstate.la src/cluster/libcluster.la \
	src/loop/libloop.la src/circuit/libcircuit.la \
	src/pipeline/libpipeline.la src/decide/libdecide.la \
	src/signal/libsignal.la src/bundle/libbundle.la src/rego/librego.la \
	src/net/libnet.la src/store/libstore.la src/wire/libwire.la \
	$(RAFT_LIBS) $(UV_LIBS) $(NNG_LIBS) $(LMDB_LIBS) $(YAML_LIBS) $(ROW_LIBS)
AGENT_LIBS = src/agent/libagent.la src/daemon/libdaemon.la \
	src/circuit/libcircuit.la src/source/libsource.la src/opa/libopa.la \
	src/ledger/libledger.la src/grpc/libgrpc.la $(NGHTTP2_LIBS) \
	src/http/libhttp.la \
	src/pipeline/libpipeline.la src/bundle/libbundle.la \
	src/decide/libdecide.la \
	src/signal/libsignal.la src/net/libnet.la src/wire/libwire.la \
	src/rego/librego.la $(SNAPPY_LIBS) \
	$(UV_LIBS) $(NNG_LIBS) $(YAML_LIBS) $(ROW_LIBS)
DAEMON_LIBS = src/daemon/libdaemon.la $(UV_LIBS) $(REGO_LIBS)

# What unit tests link: cmocka, and who chooses among their cases. The program is
# never made; it only tells how its object is.
TEST_LIBS = tests/unit/case.$(OBJEXT) $(CMOCKA_LIBS)
EXTRA_PROGRAMS = tests/unit/case

include src/base/module.mk
include src/pki/module.mk
include src/value/module.mk
include src/row/module.mk
include src/rego/module.mk
include src/fetch/module.mk
include src/bundle/module.mk
include src/signal/module.mk
include src/decide/module.mk
include src/pipeline/module.mk
include src/circuit/module.mk
include src/loop/module.mk
include src/history/module.mk
include src/store/module.mk
include src/wire/module.mk
include src/net/module.mk
include src/cluster/module.mk
include src/state/module.mk
include src/http/module.mk
include src/ledger/module.mk
include src/grpc/module.mk
include src/opa/module.mk
include src/source/module.mk
include src/daemon/module.mk
include src/controller/module.mk
include src/agent/module.mk
include src/cli/module.mk
include src/libregent/module.mk

# First, since they take the longest and mostly wait.
include tests/system/module.mk
include tests/attack/module.mk
include tests/peers/module.mk
include tests/chaos/module.mk
include tests/unit/base/module.mk
include tests/unit/pki/module.mk
include tests/unit/value/module.mk
include tests/unit/row/module.mk
include tests/unit/rego/module.mk
include tests/unit/bundle/module.mk
include tests/unit/signal/module.mk
include tests/unit/decide/module.mk
include tests/unit/pipeline/module.mk
include tests/unit/circuit/module.mk
include tests/unit/loop/module.mk
include tests/unit/history/module.mk
include tests/unit/store/module.mk
include tests/unit/wire/module.mk
include tests/unit/net/module.mk
include tests/unit/cluster/module.mk
include tests/unit/state/module.mk
include tests/unit/http/module.mk
include tests/unit/ledger/module.mk
include tests/unit/grpc/module.mk
include tests/unit/opa/module.mk
include tests/unit/source/module.mk
include tests/unit/daemon/module.mk
include tests/unit/controller/module.mk
include tests/unit/agent/module.mk
include tests/unit/cli/module.mk
include tests/cli/module.mk
include tests/opa/module.mk
include tests/unit/libregent/module.mk
include tests/rego/module.mk
include tests/sim/module.mk
include tests/fuzz/module.mk
include tests/bench/module.mk
include tests/house/module.mk
include policies/module.mk
include contrib/module.mk
include deploy/module.mk

if LIBFUZZER
FUZZ_MAIN =
LIBFUZZER_FLAG = -fsanitize=fuzzer
else
FUZZ_MAIN = tests/fuzz/replay.c
LIBFUZZER_FLAG =
endif

AM_TESTS_ENVIRONMENT = srcdir='$(abs_srcdir)'; builddir='$(abs_builddir)'; \
	LSAN_OPTIONS="suppressions=$(abs_srcdir)/tests/lsan.supp:print_suppressions=0"; \
	TSAN_OPTIONS="suppressions=$(abs_srcdir)/tests/tsan.supp"; \
	export srcdir builddir LSAN_OPTIONS TSAN_OPTIONS;

EXTRA_DIST += .ci/run .clang-format .editorconfig CHANGELOG.md CONTRIBUTING.md LICENSE README.md SECURITY.md

# A test that hangs is a failure, not the end of the run.
LOG_COMPILER = timeout
AM_LOG_FLAGS = 300
TEST_EXTENSIONS = .py
PY_LOG_COMPILER = timeout
AM_PY_LOG_FLAGS = 900 $(srcdir)/tests/py
EXTRA_DIST += tests/py
