/* Who is connected to the HTTP server, and for how long that is worth a place. */
#pragma once

#include <microhttpd.h>
#include <stdbool.h>

#include "net/http/client_quota.h"

struct lobby;
struct tls;
struct visitor;

struct visitors { /* of a server */
	unsigned places, n;
	unsigned host_places; /* of one other machine; 0 = all */
	struct ratelimited_warning crowd;
	struct lobby *lobby; /* NULL = in the clear */
	struct visitor *newest;
	uint64_t round; /* in which each has one question answered */
	bool overtime; /* a run has ended before the round did */
};

/* Has a question to say, waits for us, or has an answer to read. */
enum visit { VISIT_READING, VISIT_ANSWERING, VISIT_WRITING };

/* A connection begins, with the credentials of now (NULL = in the clear); what it
 * returns is libmicrohttpd's context of its socket, until it ends. */
void *visitor_comes(struct visitors *visitors,
    struct MHD_Connection *connection, struct tls *tls);
void visitor_goes(struct visitors *visitors, void *context);
void visitor_is(struct MHD_Connection *connection, enum visit visit);
/* May it have a question answered now? One each in a round, so that who sends a thousand
 * at once lets others go on between them; and none where the server's run is not
 * `in_time` any more, so that the loop does. */
bool visitor_takes_turn(struct visitors *visitors,
    struct MHD_Connection *connection, bool in_time);
/* A run begins: and a new round, unless somebody waits for his turn in this one. */
void visitors_go_on(struct visitors *visitors);
/* Did it close its side? */
bool visitor_left(struct MHD_Connection *connection);
/* Ends the connection, soon. */
void visitor_drop(struct MHD_Connection *connection);
/* Ends those that took too long. */
void visitors_poll(const struct visitors *visitors);
/* Connections that wait for a next question are worth their places only as long as
 * there are enough of them: are there not? */
bool visitors_crowd(const struct visitors *visitors);
