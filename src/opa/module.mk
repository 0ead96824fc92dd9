noinst_LTLIBRARIES += src/opa/libopa.la
src_opa_libopa_la_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS)
src_opa_libopa_la_SOURCES = \
	src/opa/about.c \
	src/opa/answer.c \
	src/opa/ask.c \
	src/opa/authz.c \
	src/opa/compile.c \
	src/opa/data.c \
	src/opa/envoy.c \
	src/opa/eval.c \
	src/opa/event.c \
	src/opa/filter.c \
	src/opa/inner.h \
	src/opa/labels.c \
	src/opa/mask.c \
	src/opa/opa.h \
	src/opa/policies.c \
	src/opa/query.c \
	src/opa/reply.c \
	src/opa/serve.c \
	src/opa/world.c \
	src/opa/write.c
