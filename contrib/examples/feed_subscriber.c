/* Prints a region's decisions with a stock nng subscriber (`regent help feed`).
 *
 *   cc feed_subscriber.c -o feed_subscriber -lnng -lmsgpackc  # or -lmsgpack-c
 *   cat cert.pem key.pem >agent.pem
 *   feed_subscriber wss://HOST:7410/feed/REGION ca.pem agent.pem */
#include <msgpack.h>
#include <nng/nng.h>
#include <nng/protocol/pubsub0/sub.h>
#include <nng/supplemental/tls/tls.h>
#include <stdio.h>

int
main(int argc, char **argv)
{
	nng_socket sub;
	nng_dialer dialer;
	nng_tls_config *tls;
	nng_msg *msg;
	msgpack_unpacked map;
	int e = NNG_EINVAL;

	if (argc != 4 || (e = nng_sub0_open(&sub)) ||
	    (e = nng_socket_set(sub, NNG_OPT_SUB_SUBSCRIBE, "", 0)) ||
	    (e = nng_dialer_create(&dialer, sub, argv[1])) ||
	    (e = nng_dialer_get_ptr(dialer, NNG_OPT_TLS_CONFIG, (void **)&tls)) ||
	    (e = nng_tls_config_auth_mode(tls, NNG_TLS_AUTH_MODE_REQUIRED)) ||
	    (e = nng_tls_config_ca_file(tls, argv[2])) ||
	    (e = nng_tls_config_cert_key_file(tls, argv[3], NULL)) ||
	    (e = nng_dialer_start(dialer, 0))) {
		fprintf(stderr, "feed_subscriber URL CA CERT: %s\n", nng_strerror(e));
		return 1;
	}
	for (msgpack_unpacked_init(&map); nng_recvmsg(sub, &msg, 0) == 0; nng_msg_free(msg)) {
		if (msgpack_unpack_next(&map, nng_msg_body(msg), nng_msg_len(msg), NULL) > 0)
			msgpack_object_print(stdout, map.data);
		putchar('\n');
		fflush(stdout);
	}
	return 1;
}
