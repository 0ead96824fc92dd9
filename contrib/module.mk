# Developer scripts, integration files and example programs.
EXTRA_DIST += contrib/bench contrib/chaos contrib/check contrib/deb contrib/demo \
	contrib/peers contrib/release contrib/setup contrib/toolchains contrib/lib \
	.python-version contrib/examples/agent.yaml \
	contrib/examples/kubernetes contrib/integrations/envoy contrib/integrations/grafana \
	contrib/integrations/prometheus \
	contrib/clients contrib/plugins src/docs/dashboard.png

if DAEMONS
hooksdir = $(pkgdatadir)/hooks
dist_hooks_SCRIPTS = contrib/integrations/hooks/http contrib/integrations/hooks/kubectl \
	contrib/integrations/hooks/pool contrib/integrations/hooks/systemd
endif

# The tests build and run the examples, which keeps them up to date.
check_PROGRAMS += contrib/examples/eval_stdin contrib/examples/guarded_call \
	contrib/examples/eval_threads
contrib_examples_eval_stdin_SOURCES = contrib/examples/eval_stdin.c
contrib_examples_eval_stdin_LIBTOOLFLAGS =
contrib_examples_eval_stdin_LDADD = libregent.la
contrib_examples_guarded_call_SOURCES = contrib/examples/guarded_call.c
contrib_examples_guarded_call_LDADD = $(CURL_LIBS)
contrib_examples_eval_threads_SOURCES = contrib/examples/eval_threads.c
contrib_examples_eval_threads_LIBTOOLFLAGS =
contrib_examples_eval_threads_LDADD = libregent.la -lpthread
if DAEMONS
check_PROGRAMS += contrib/examples/feed_subscriber
contrib_examples_feed_subscriber_SOURCES = contrib/examples/feed_subscriber.c
contrib_examples_feed_subscriber_LDADD = $(NNG_LIBS) $(MSGPACK_LIBS)
endif
