noinst_LTLIBRARIES += src/http/libhttp.la
src_http_libhttp_la_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS) $(MICROHTTPD_CFLAGS) \
	$(CURL_CFLAGS) $(CRYPTO_CFLAGS) $(ZLIB_CFLAGS)
src_http_libhttp_la_LIBADD = $(ZLIB_LIBS)
src_http_libhttp_la_SOURCES = \
	src/http/answer.c \
	src/http/client.c \
	src/http/client.h \
	src/http/door.c \
	src/http/door.h \
	src/http/export.c \
	src/http/export.h \
	src/http/foreign.c \
	src/http/foreign.h \
	src/http/gzip.c \
	src/http/gzip.h \
	src/http/http.h \
	src/http/keys.def \
	src/http/lobby.c \
	src/http/lobby.h \
	src/http/metric.c \
	src/http/metric.def \
	src/http/metric.h \
	src/http/origin.c \
	src/http/origin.h \
	src/http/promql.c \
	src/http/promql.h \
	src/http/reach.c \
	src/http/reach.h \
	src/http/seats.c \
	src/http/seats.h \
	src/http/server.c \
	src/http/stream.c \
	src/http/stream.h \
	src/http/tls.c \
	src/http/tls.h \
	src/http/tokens.c \
	src/http/tokens.h \
	src/http/visitor.c \
	src/http/visitor.h
