noinst_LTLIBRARIES += src/daemon/libdaemon.la
src_daemon_libdaemon_la_SOURCES = \
	src/daemon/cert_files.c \
	src/daemon/cert_files.h \
	src/daemon/cert_reload.c \
	src/daemon/config.c \
	src/daemon/daemon.h \
	src/daemon/config_help.c \
	src/daemon/config_help.h \
	src/daemon/confinement.c \
	src/daemon/host_status.c \
	src/daemon/host_status.h \
	src/daemon/confinement.h \
	src/daemon/otlp_config_keys.def \
	src/daemon/otlp_exporter.c \
	src/daemon/otlp_exporter.h \
	src/daemon/preflight.c \
	src/daemon/preflight.h \
	src/daemon/reload.c \
	src/daemon/reload.h \
	src/daemon/sandbox.c \
	src/daemon/sandbox.h \
	src/daemon/signals.c
