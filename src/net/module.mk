noinst_LTLIBRARIES += src/net/libnet.la
src_net_libnet_la_SOURCES = \
	src/net/grpc/grpc.h \
	src/net/grpc/server.c \
	src/net/grpc/session.c \
	src/net/grpc/session.h \
	src/net/http/auth.c \
	src/net/http/auth.h \
	src/net/http/bearer_tokens.c \
	src/net/http/bearer_tokens.h \
	src/net/http/client.c \
	src/net/http/client.h \
	src/net/http/client_blocking.c \
	src/net/http/client_quota.c \
	src/net/http/client_quota.h \
	src/net/http/connection_tracker.c \
	src/net/http/connection_tracker.h \
	src/net/http/egress_allowlist.c \
	src/net/http/egress_allowlist.h \
	src/net/http/framing.c \
	src/net/http/framing.h \
	src/net/http/gzip.c \
	src/net/http/gzip.h \
	src/net/http/header_file.c \
	src/net/http/header_file.h \
	src/net/http/handshake_throttle.c \
	src/net/http/handshake_throttle.h \
	src/net/http/header_budget.c \
	src/net/http/header_budget.h \
	src/net/http/http.h \
	src/net/http/origin_check.c \
	src/net/http/origin_check.h \
	src/net/http/response.c \
	src/net/http/routes.c \
	src/net/http/routes.h \
	src/net/http/server.c \
	src/net/http/response_stream.c \
	src/net/http/response_stream.h \
	src/net/http/server_tls.c \
	src/net/http/server_tls.h \
	src/net/io/address.c \
	src/net/io/address.h \
	src/net/io/background_task.c \
	src/net/io/background_task.h \
	src/net/io/conn_limit.c \
	src/net/io/conn_limit.h \
	src/net/io/datagram.c \
	src/net/io/datagram.h \
	src/net/io/fd_budget.c \
	src/net/io/fd_budget.h \
	src/net/io/internal.h \
	src/net/io/listener.c \
	src/net/io/framed_stream.c \
	src/net/io/framed_stream.h \
	src/net/io/resolver.c \
	src/net/io/resolver.h \
	src/net/io/wakeup.c \
	src/net/io/wakeup.h \
	src/net/io/worker_pool.c \
	src/net/io/worker_pool.h \
	src/net/net.h \
	src/net/pki/cert_store.c \
	src/net/pki/deny_list.c \
	src/net/pki/deny_list.h \
	src/net/pki/enrollment.c \
	src/net/pki/front_proxy.c \
	src/net/pki/host_names.h \
	src/net/pki/identity.c \
	src/net/pki/internal.h \
	src/net/pki/certificate_authority.c \
	src/net/pki/pem.c \
	src/net/pki/pki.h \
	src/net/pki/tls_session.c \
	src/net/pki/verify.c

if DAEMONS
src_net_libnet_la_SOURCES += \
	src/net/sp/client.c \
	src/net/sp/client.h \
	src/net/sp/endpoint.c \
	src/net/sp/endpoint.h \
	src/net/sp/message.c \
	src/net/sp/message.h \
	src/net/sp/server.c \
	src/net/sp/server.h \
	src/net/sp/stream.c \
	src/net/sp/stream.h \
	src/net/sp/task_barrier.c \
	src/net/sp/task_barrier.h \
	src/net/sp/task_parking.c \
	src/net/sp/task_parking.h \
	src/net/sp/tls_engine.c \
	src/net/sp/tls_engine.h \
	src/net/sp/websocket.c \
	src/net/sp/websocket.h
endif

EXTRA_DIST += src/net/README.md
