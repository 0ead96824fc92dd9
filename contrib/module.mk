# Developer scripts, integration files and example programs.
EXTRA_DIST += contrib/bench contrib/chaos contrib/check contrib/deb contrib/demo \
	contrib/peers contrib/setup contrib/lib contrib/examples/agent.yaml \
	contrib/integrations/envoy contrib/integrations/grafana \
	contrib/integrations/prometheus contrib/integrations/vim \
	src/docs/dashboard.png

hooksdir = $(pkgdatadir)/hooks
dist_hooks_SCRIPTS = contrib/integrations/hooks/compose contrib/integrations/hooks/http \
	contrib/integrations/hooks/kubectl contrib/integrations/hooks/systemd

# The tests build and run the examples, which keeps them up to date.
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
