noinst_LTLIBRARIES += src/net/libnet.la
src_net_libnet_la_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS) $(TLS_CFLAGS)
# Whoever has streams has what they may need.
src_net_libnet_la_LIBADD = src/pki/libpki.la
src_net_libnet_la_SOURCES = \
	src/net/address.c \
	src/net/address.h \
	src/net/bell.c \
	src/net/bell.h \
	src/net/bus.c \
	src/net/bus.h \
	src/net/inner.h \
	src/net/listen.c \
	src/net/net.h \
	src/net/packet.c \
	src/net/packet.h \
	src/net/places.c \
	src/net/places.h \
	src/net/seal.c \
	src/net/seal.h \
	src/net/server.c \
	src/net/server.h \
	src/net/stream.c \
	src/net/stream.h \
	src/net/subscriber.c \
	src/net/subscriber.h \
	src/net/work.c \
	src/net/work.h
