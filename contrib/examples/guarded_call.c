/* Guards a call with a circuit, by asking the Regent agent over HTTP (`regent help
 * client-protocol`). Copy this file, and replace call_service() with your own call.
 *
 *   cc guarded_call.c -o guarded_call -lcurl
 *   guarded_call payments http://payments.example/charge
 *
 * The exit status is 0 if the call succeeded, 1 if it failed, and 75 if the circuit rejected it.
 * REGENT_AGENT_URL replaces the agent's default address, REGENT_AGENT_TOKEN supplies a token,
 * and REGENT_AGENT_CA_FILE the certificates for an https URL.
 *
 * The program has no breaker of its own. If the agent does not answer, it makes the call. */
#include <curl/curl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	AGENT_TIMEOUT_MS = 1000, /* A stalled agent delays each call by this much. */
	CALL_TIMEOUT_MS = 5000,
	TEXT_MAX = 1024, /* Bytes of a URL, a path or a report. */
	RESPONSE_MAX = 16384,
	EXIT_USAGE = 64,
	EXIT_REJECTED = 75,
};

/* A connection to the agent. Keep it for many calls, and give each thread its own. */
struct agent {
	CURL *curl;
	const char *url;
	char response[RESPONSE_MAX]; /* The body of the last response. */
	size_t response_len;
};

struct decision {
	bool allow;
	bool from_agent; /* False if the agent gave no decision. */
	unsigned long long generation; /* Identifies the state that admitted the call. */
};

struct outcome {
	bool ok;
	bool overload; /* The service asked for less load. */
	bool answered; /* A failure then trips no breaker. */
	long long duration_ms;
};

static size_t
store_response(char *data, size_t size, size_t n, void *arg)
{
	struct agent *agent = arg;
	size_t len = size * n;

	if (len >= sizeof(agent->response) - agent->response_len)
		return 0; /* This fails the request. */
	memcpy(agent->response + agent->response_len, data, len);
	agent->response_len += len;
	agent->response[agent->response_len] = '\0';
	return len;
}

/* Prepares the connection, and returns false if libcurl fails. The agent may start later. */
static bool
agent_init(struct agent *agent)
{
	const char *url = getenv("REGENT_AGENT_URL");
	const char *token = getenv("REGENT_AGENT_TOKEN");
	const char *ca_file = getenv("REGENT_AGENT_CA_FILE");

	agent->url = url != NULL ? url : "http://127.0.0.1:7420";
	agent->curl = curl_easy_init();
	if (agent->curl == NULL)
		return false;
	curl_easy_setopt(agent->curl, CURLOPT_TIMEOUT_MS, (long)AGENT_TIMEOUT_MS);
	curl_easy_setopt(agent->curl, CURLOPT_NOSIGNAL, 1L); /* Threads need this. */
	curl_easy_setopt(agent->curl, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(agent->curl, CURLOPT_WRITEFUNCTION, store_response);
	curl_easy_setopt(agent->curl, CURLOPT_WRITEDATA, agent);
	if (ca_file != NULL)
		curl_easy_setopt(agent->curl, CURLOPT_CAINFO, ca_file);
	if (token != NULL) {
		curl_easy_setopt(agent->curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
		curl_easy_setopt(agent->curl, CURLOPT_XOAUTH2_BEARER, token);
	}
	return true;
}

/* Sends a POST request, or a GET request if `body` is NULL. Logs a failure and returns false. */
static bool
agent_request(struct agent *agent, const char *path, const char *name, const char *body)
{
	CURLcode code = CURLE_URL_MALFORMAT;
	char url[TEXT_MAX];
	long status = 0;

	agent->response_len = 0;
	agent->response[0] = '\0';
	if (snprintf(url, sizeof(url), "%s%s%s", agent->url, path, name) < (int)sizeof(url)) {
		curl_easy_setopt(agent->curl, CURLOPT_URL, url);
		if (body != NULL)
			curl_easy_setopt(agent->curl, CURLOPT_POSTFIELDS, body);
		else
			curl_easy_setopt(agent->curl, CURLOPT_HTTPGET, 1L);
		code = curl_easy_perform(agent->curl);
	}
	curl_easy_getinfo(agent->curl, CURLINFO_RESPONSE_CODE, &status);
	if (code == CURLE_OK && status / 100 == 2)
		return true;
	/* The agent's response says what is wrong, such as a misspelled circuit. */
	fprintf(stderr, "request to the agent failed: %s: %s\n", url,
	    code == CURLE_OK ? agent->response : curl_easy_strerror(code));
	return false;
}

/* Returns the start of a member's value in a JSON object, or NULL. `name` includes its quotes.
 * Nested objects are skipped, because a circuit's settings can contain any name. If your
 * program has a JSON library, use that instead. */
static const char *
json_member(const char *json, const char *name)
{
	bool in_string = false;
	int depth = 0;

	for (const char *p = json; *p != '\0'; p++) {
		if (in_string) {
			if (*p == '\\' && p[1] != '\0')
				p++;
			else if (*p == '"')
				in_string = false;
		} else if (*p == '{') {
			depth++;
		} else if (*p == '}') {
			depth--;
		} else if (*p == '"') {
			in_string = true;
			if (depth == 1 && strncmp(p, name, strlen(name)) == 0) {
				const char *rest = p + strlen(name);

				rest += strspn(rest, " \t\r\n");
				if (*rest == ':')
					return rest + 1 + strspn(rest + 1, " \t\r\n");
			}
		}
	}
	return NULL;
}

/* Decides whether one call may be made. Allows it if the agent does not answer or does not know
 * the circuit. The name `circuit` is not escaped, so it must not come from untrusted input. */
static struct decision
circuit_check(struct agent *agent, const char *circuit)
{
	struct decision decision = { .allow = true };
	const char *allow, *generation;

	if (!agent_request(agent, "/v1/circuits/", circuit, NULL))
		return decision;
	allow = json_member(agent->response, "\"allow\"");
	generation = json_member(agent->response, "\"generation\"");
	if (allow == NULL || generation == NULL)
		return decision;
	decision.allow = strncmp(allow, "false", strlen("false")) != 0;
	decision.generation = strtoull(generation, NULL, 10);
	decision.from_agent = true;
	return decision;
}

/* Reports the outcome of an allowed call. Do not report a rejected call, which the agent has
 * counted already. A failed report is not repeated, because it might then count twice. */
static void
circuit_report(struct agent *agent, const char *circuit, struct decision decision,
    struct outcome outcome)
{
	char body[TEXT_MAX];
	int len;

	/* An agent that did not answer the check would only delay the caller again. */
	if (!decision.from_agent)
		return;
	len = snprintf(body, sizeof(body),
	    "{\"outcomes\": [{\"circuit\": \"%s\", \"generation\": %llu, \"ok\": %s, "
	    "\"overload\": %s, \"answered\": %s, \"duration_ms\": %lld}]}",
	    circuit, decision.generation, outcome.ok ? "true" : "false",
	    outcome.overload ? "true" : "false", outcome.answered ? "true" : "false",
	    outcome.duration_ms);
	if (len < (int)sizeof(body))
		agent_request(agent, "/v1/outcomes", "", body);
}

/* Fetches `url` to standard output. A status such as 404 is the caller's fault, and therefore no
 * failure of the service. */
static struct outcome
call_service(const char *url)
{
	struct outcome outcome = { .ok = false };
	curl_off_t duration_us = 0, retry_after_s = 0;
	CURL *curl = curl_easy_init();
	long status = 0;

	if (curl == NULL)
		return outcome;
	curl_easy_setopt(curl, CURLOPT_URL, url);
	curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)CALL_TIMEOUT_MS);
	curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
	if (curl_easy_perform(curl) == CURLE_OK) {
		curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
		curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &retry_after_s);
		outcome.ok = status != 429 && status < 500;
		outcome.overload = status == 429 || (status >= 500 && retry_after_s != 0);
		outcome.answered = status < 502 || status > 504;
	}
	curl_easy_getinfo(curl, CURLINFO_TOTAL_TIME_T, &duration_us);
	outcome.duration_ms = duration_us / 1000;
	curl_easy_cleanup(curl);
	return outcome;
}

int
main(int argc, char **argv)
{
	int status = EXIT_REJECTED;
	struct decision decision;
	struct agent agent;

	if (argc != 3) {
		fputs("usage: guarded_call CIRCUIT URL\n", stderr);
		return EXIT_USAGE;
	}
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK || !agent_init(&agent)) {
		fputs("cannot initialize libcurl\n", stderr);
		return EXIT_FAILURE;
	}
	decision = circuit_check(&agent, argv[1]);
	if (decision.allow) {
		struct outcome outcome = call_service(argv[2]);

		circuit_report(&agent, argv[1], decision, outcome);
		status = outcome.ok ? EXIT_SUCCESS : EXIT_FAILURE;
	} else {
		fprintf(stderr, "circuit %s rejected the call\n", argv[1]);
	}
	curl_easy_cleanup(agent.curl);
	curl_global_cleanup();
	return status;
}
