# src/fetch: it finds libcurl itself, so it is linked with it nowhere
noinst_LTLIBRARIES += src/fetch/libfetch.la
src_fetch_libfetch_la_CFLAGS = $(AM_CFLAGS) $(SHARED_CFLAGS) $(CURL_CFLAGS)
src_fetch_libfetch_la_SOURCES = \
	src/fetch/cache.c \
	src/fetch/cache.h \
	src/fetch/fetch.c \
	src/fetch/fetch.h \
	src/fetch/request.c \
	src/fetch/request.h \
	src/fetch/send.c \
	src/fetch/send.h
