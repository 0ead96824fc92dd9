EXTRA_DIST += contrib/integrations/vim/ftdetect/rego.vim contrib/integrations/vim/ftplugin/rego.vim \
	contrib/integrations/vim/syntax/rego.vim contrib/examples/agent.yaml contrib/integrations/envoy/envoy.yaml \
	contrib/integrations/envoy/envoy-runtime.yaml contrib/bench \
	contrib/lib/bench/calls.sh contrib/lib/bench/circuits.sh \
	contrib/lib/bench/cluster.sh contrib/lib/bench/engine.sh \
	contrib/lib/bench/integrations.sh \
	contrib/lib/bench/loop.sh contrib/lib/bench/past.sh contrib/lib/bench/peers.sh \
	contrib/lib/bench/rego.sh contrib/lib/bench/replay.sh \
	contrib/lib/bench/signal.sh contrib/chaos contrib/check contrib/deb \
	contrib/lib/deb/machine contrib/lib/deb/test.sh contrib/demo contrib/lib/demo \
	contrib/integrations/grafana/regent.json contrib/integrations/prometheus/prometheus.yml \
	contrib/integrations/prometheus/regent.rules.test.yml \
	contrib/integrations/prometheus/regent.rules.yml src/docs/dashboard.png contrib/peers contrib/setup contrib/lib/tally tests/lsan.supp tests/tsan.supp

hooksdir = $(pkgdatadir)/hooks
dist_hooks_SCRIPTS = contrib/integrations/hooks/compose contrib/integrations/hooks/http \
	contrib/integrations/hooks/kubectl contrib/integrations/hooks/systemd

# Built and run by the tests, so that they stay true.
check_PROGRAMS += contrib/examples/decide contrib/examples/guarded \
	contrib/examples/shared
contrib_examples_decide_SOURCES = contrib/examples/decide.c
contrib_examples_decide_LIBTOOLFLAGS =
contrib_examples_decide_LDADD = libregent.la
contrib_examples_guarded_SOURCES = contrib/examples/guarded.c
contrib_examples_guarded_LIBTOOLFLAGS =
contrib_examples_guarded_LDADD = libregent.la
contrib_examples_shared_SOURCES = contrib/examples/shared.c
contrib_examples_shared_LIBTOOLFLAGS =
contrib_examples_shared_LDADD = libregent.la -lpthread
