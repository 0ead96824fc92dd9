noinst_LTLIBRARIES += src/base/libbase.la
src_base_libbase_la_SOURCES = \
	src/base/arena.c \
	src/base/arena.h \
	src/base/ascii.h \
	src/base/base.h \
	src/base/bytes.h \
	src/base/clock.c \
	src/base/clock.h \
	src/base/err.c \
	src/base/err.def \
	src/base/err.h \
	src/base/file.c \
	src/base/file.h \
	src/base/hash.c \
	src/base/hash.h \
	src/base/jws.c \
	src/base/jws.h \
	src/base/libcurl.c \
	src/base/libcurl.h \
	src/base/library.c \
	src/base/library.h \
	src/base/limit.def \
	src/base/limit.h \
	src/base/log.c \
	src/base/log.h \
	src/base/macros.h \
	src/base/map.c \
	src/base/map.h \
	src/base/mem.c \
	src/base/mem.h \
	src/base/name.c \
	src/base/name.def \
	src/base/name.h \
	src/base/proto.c \
	src/base/proto.h \
	src/base/rng.c \
	src/base/rng.h \
	src/base/str.c \
	src/base/str.h \
	src/base/tz.c \
	src/base/tz.h \
	src/base/utf8.c \
	src/base/utf8.h \
	src/base/vec.c \
	src/base/vec.h
src_base_libbase_la_CFLAGS = $(AM_CFLAGS) $(SHARED_CFLAGS) $(CURL_CFLAGS)
