noinst_LTLIBRARIES += src/pki/libpki.la
src_pki_libpki_la_CFLAGS = $(AM_CFLAGS) $(TLS_CFLAGS)
src_pki_libpki_la_SOURCES = \
	src/pki/enrol.c \
	src/pki/folder.c \
	src/pki/identity.c \
	src/pki/inner.h \
	src/pki/issue.c \
	src/pki/pem.c \
	src/pki/pki.h \
	src/pki/proxy.c \
	src/pki/session.c \
	src/pki/tls.h \
	src/pki/verify.c
