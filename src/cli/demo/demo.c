/* regent demo: a sequence of steps, each of which disturbs a sample workload and waits for
 * Regent's reaction. What it prints of the reaction comes from the controllers' responses and
 * the workload's measurements. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>

#include "cli/explain/explain.h"
#include "cli/demo/daemons.h"
#include "cli/demo/shop.h"
#include "cli/demo/supervisor.h"
#include "cli/rollout/summary.h"

enum {
	POLL_MS = 500,
	DECISIONS_MAX = 32, /* read per poll */
	BASE_RATE = 12,
	PEAK_RATE = 42, /* requests per second */
	OVERLOAD_QUEUED = 24, /* waiting requests at which the demo reports an overload */
	SLO_MS = 500, /* as `regent init` proposes for a p99 of 125 to 250 ms */
	STEP_S = 10, /* of the wall clock; the forecaster reads the metrics once per step */
	/* A rise is no surge while the last minute has ten seconds without calls. */
	BASELINE_S = 52,
	PROGRESS_S = 12, /* between two reports on a running rollout */
	HEALTHY_S = 5, /* before the outage */
	OUTAGE_S = 8, /* after the circuit opens; long enough to show on the dashboard */
	LOAD_MINUTES = 60, /* after the last step */
	CEILING_REPLICAS = 12, /* the result of CEILING_RULE */
	LINE_COLUMNS = 100,
};

/* The target has bounds, a concurrency and an SLO, like those that `regent init` proposes. */
#define OBJECTS_FORMAT \
	"targets:\n" \
	"  " DEMO_REGION "/shop/deployment/checkout:\n" \
	"    min: 1\n" \
	"    max: %d\n" \
	"    replicas: %d\n" \
	"    concurrency: 1\n" \
	"    slo: {p99_latency: %dms}\n" \
	"    parameters: {pool: 10}\n" \
	"    actuator: {agent: " DEMO_AGENT "}\n" \
	"    depends_on: [" DEMO_REGION "/shop/circuit/payments]\n" \
	"circuits:\n" \
	"  " DEMO_REGION "/shop/circuit/payments: {service: payments}\n"
#define DASHBOARD_FORMAT "http://127.0.0.1:%u/#token=%s"
#define FLOOR_RULE "at_least[\"the sale\"] := 15 if input.deployment == \"checkout\""
#define CEILING_RULE "at_most[\"database connections\"] := 120 / input.spec.parameters.pool"
#define BAD_RULE "desired_replicas := ceil(input.metrics.request_rate / 360)"

struct demo_options {
	uint64_t controllers, port;
	int64_t timeout_ns;
	bool exit;
};

#define AT(field) offsetof(struct demo_options, field)
static const struct option demo_table[] = {
	{ "controllers", 0, OPTION_ORDINAL, AT(controllers), "N",
	    "Run 1 (default), 3 or 5 controllers; several add a leader failover", NULL },
	{ "exit", 0, OPTION_FLAG, AT(exit), NULL,
	    "Exit after the last step instead of waiting for Ctrl-C", NULL },
	{ "port", 0, OPTION_NUMBER, AT(port), "PORT",
	    "Serve the dashboard on this port if it is free (default 7413)", NULL },
	{ "timeout", 't', OPTION_DURATION, AT(timeout_ns), "DURATION",
	    "Fail if an expected event takes longer than this (default 2m)", NULL },
	{ 0 },
};
#undef AT

struct demo {
	const struct demo_options *options;
	struct arena *scratch; /* reset at each poll */
	struct demo_daemons daemons;
	struct shop *shop;
	struct shop_stats stats; /* at the latest poll */
	int64_t started_ns;
	int64_t load_changed_ns;
	int64_t progress_due_ns; /* of the next report on the rollout */
	unsigned rate; /* the current load */
	unsigned leader; /* member ID */
	uint64_t revision; /* of the latest decision that was read */
	bool is_circuit_open; /* it has opened, and has not closed since */
	bool is_overloaded; /* requests have queued up since the load last changed */
};

/* -- Narration ------------------------------------------------------------ */

static void PRINTF_LIKE(1, 2) print_text(const char *fmt, ...)
{
	struct buf out = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&out, fmt, ap);
	va_end(ap);
	command_print(&out);
	buf_fini(&out);
}

/* Prints the elapsed time, the subject, and a message that is wrapped in its column. */
static void PRINTF_LIKE(3, 4)
    print_event(const struct demo *demo, const char *subject, const char *fmt, ...)
{
	int elapsed_s = (int)((clock_mono_ns() - demo->started_ns) / NS_PER_S);
	struct buf text = { 0 }, out = { 0 };
	size_t indent, column, len;
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	buf_printf(&out, "%02d:%02d  %-9s", elapsed_s / 60, elapsed_s % 60, subject);
	column = indent = out.len;
	for (const char *p = buf_cstr(&text); *p != '\0'; p += len + strspn(p + len, " \n")) {
		len = strcspn(p, " \n");
		if (column > indent && (p[-1] == '\n' || column + len >= LINE_COLUMNS)) {
			buf_printf(&out, "\n%*s", (int)indent, "");
			column = indent;
		}
		buf_printf(&out, " %.*s", (int)len, p);
		column += len + 1;
	}
	print_text("%s\n", buf_cstr(&out));
	buf_fini(&out);
	buf_fini(&text);
}

static const char *
field_text(struct demo *demo, struct value row, const char *name)
{
	struct str text = wire_str_or(row, name, STR(""));

	return arena_strndup(demo->scratch, text.p, text.len);
}

/* Prints a decision if it changed a replica count or the state of a circuit. */
static void
print_decision(struct demo *demo, struct value row)
{
	struct value before = wire_get(row, "before"), after = decision_after(row);
	const char *name = basename(field_text(demo, row, "key"));
	const char *reason = field_text(demo, row, "reason");
	uint64_t from, to;

	if (!value_defined(before) || !value_defined(after) || value_eq(before, after))
		return;
	if (value_to_u64(before, &from) && value_to_u64(after, &to)) {
		print_event(demo, name, "scaled %" PRIu64 " -> %" PRIu64 ": %s", from, to, reason);
		return;
	}
	print_event(demo, name, "circuit %s", reason);
	if (value_eq(after, value_string_c("open")))
		demo->is_circuit_open = true;
	else if (value_eq(after, value_string_c("closed")))
		demo->is_circuit_open = false;
}

static enum err
query(struct demo *demo, const char *cmd, const char *argument, struct value value,
    struct value *ret, struct diag *diag)
{
	return demo_daemons_query(&demo->daemons, demo->scratch, cmd,
	    OBJECT(demo->scratch, { argument, value }), ret, diag);
}

static enum err
print_new_decisions(struct demo *demo, struct diag *diag)
{
	struct value rows;

	if (query(demo, "decisions", "limit", value_int(DECISIONS_MAX), &rows, diag) != OK)
		return diag->code;
	for (uint32_t i = rows.len; i-- > 0;)
		if (wire_u64_or(rows.items[i], "revision", 0) > demo->revision)
			print_decision(demo, rows.items[i]);
	if (rows.len != 0)
		demo->revision = wire_u64_or(rows.items[0], "revision", 0);
	return OK;
}

/* -- Conditions ----------------------------------------------------------- */

/* Returns OK if the condition holds. Otherwise `cause` says why it does not. */
typedef enum err condition_fn(struct demo *demo, struct diag *cause);

/* Prints decisions until `condition` holds. Fails after `timeout_ns`, or if a daemon exits. */
static enum err
wait_with_timeout(struct demo *demo, condition_fn *condition, int64_t timeout_ns, struct diag *diag)
{
	int64_t started_ns = clock_mono_ns();

	for (;;) {
		struct diag cause = { 0 };

		arena_reset(demo->scratch);
		if (demo_daemons_check(&demo->daemons, diag) != OK)
			return diag->code;
		/* Measure first, so that no effect is printed before its decision. */
		demo->stats = shop_get_stats(demo->shop);
		if (print_new_decisions(demo, &cause) == OK && condition(demo, &cause) == OK)
			return OK;
		if (clock_mono_ns() - started_ns > timeout_ns)
			return err_set(diag, ERR_TIMEOUT, "timed out after %" PRId64 " s: %s%s%s",
			    timeout_ns / NS_PER_S, cause.text,
			    demo->stats.error.code == OK ? "" : "; ", demo->stats.error.text);
		(void)poll(NULL, 0, POLL_MS);
	}
}

static enum err
wait_for(struct demo *demo, condition_fn *condition, struct diag *diag)
{
	return wait_with_timeout(demo, condition, demo->options->timeout_ns, diag);
}

static enum err
never(struct demo *demo, struct diag *cause)
{
	(void)demo;
	(void)cause;
	return ERR_BUSY;
}

/* Prints decisions for a while. Fails if a daemon exits. */
static enum err
watch_for(struct demo *demo, int64_t duration_ns, struct diag *diag)
{
	enum err e = wait_with_timeout(demo, never, duration_ns, diag);

	return e == ERR_TIMEOUT ? OK : e;
}

/* Holds if a running controller leads, and all other running ones follow. */
static enum err
cluster_is_formed(struct demo *demo, struct diag *cause)
{
	struct value status, members;

	if (query(demo, "cluster status", NULL, VALUE_UNDEF, &status, cause) != OK)
		return cause->code;
	members = wire_get(status, "members");
	demo->leader = 0;
	for (uint32_t i = 0; i < members.len; i++) {
		unsigned id = (unsigned)wire_u64_or(members.items[i], "id", 0);
		const char *role = field_text(demo, members.items[i], "role");

		if (id - 1 >= DEMO_CONTROLLERS_MAX || demo->daemons.controllers[id - 1].pid == 0)
			continue;
		if (strcmp(role, "leader") == 0)
			demo->leader = id;
		else if (strcmp(role, "follower") != 0)
			return err_set(cause, ERR_BUSY, "controller %u is %s", id, role);
	}
	return demo->leader != 0 ? OK : err_set(cause, ERR_NOLEADER, "the cluster has no leader");
}

static enum err
objects_are_applied(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "apply", "-f", "objects.yaml",
				    "--create-region", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

static enum err
role_is_granted(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "auth", "role", "grant",
				    DEMO_USER, "author", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

static enum err
agent_is_registered(struct demo *demo, struct diag *cause)
{
	struct value rows;

	if (query(demo, "agent list", NULL, VALUE_UNDEF, &rows, cause) != OK)
		return cause->code;
	return rows.len != 0 ? OK : err_set(cause, ERR_BUSY, "the agent has not registered");
}

static enum err
checkout_keeps_up(struct demo *demo, struct diag *cause)
{
	const struct shop_stats *stats = &demo->stats;

	if (!demo->is_overloaded && stats->queued >= OVERLOAD_QUEUED) {
		demo->is_overloaded = true;
		print_event(demo, "checkout", "overloaded: %u requests are queued, latency %u ms",
		    stats->queued, stats->latency_ms);
	}
	if (stats->replicas * SHOP_REPLICA_RATE > demo->rate && stats->queued == 0)
		return OK;
	return err_set(cause, ERR_BUSY,
	    "checkout has %u replicas for %u requests/s, and %u requests are queued",
	    stats->replicas, demo->rate, stats->queued);
}

static enum err
circuit_is_open(struct demo *demo, struct diag *cause)
{
	return demo->is_circuit_open && demo->stats.payments_rejected != 0 ?
	    OK :
	    err_set(cause, ERR_BUSY, "the circuit has not opened after %u failed calls",
		demo->stats.payments_failed);
}

static enum err
circuit_is_closed(struct demo *demo, struct diag *cause)
{
	return demo->is_circuit_open ? err_set(cause, ERR_BUSY, "the circuit has not closed") : OK;
}

/* On a busy machine, checkout can be so far above the ceiling that the push needs an approval. */
static enum err
company_rule_is_pushed(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "bundle", "push", "company",
				    "--region", "*", "--yes", "--approve", "the demo", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

static enum err
team_rule_is_pushed(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "bundle", "push", "shop",
				    "--region", DEMO_REGION, "--namespace", "shop", "--yes",
				    "--approve", "the demo", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

static enum err
checkout_is_at_its_ceiling(struct demo *demo, struct diag *cause)
{
	if (demo->stats.replicas == CEILING_REPLICAS)
		return OK;
	return err_set(cause, ERR_BUSY, "checkout has %u replicas, but the rules give %d",
	    demo->stats.replicas, CEILING_REPLICAS);
}

static enum err
team_rule_is_rolled_back(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "bundle", "rollback",
				    "--region", DEMO_REGION, "--namespace", "shop", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

static enum err
company_rule_is_rolled_back(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "bundle", "rollback",
				    "--region", "*", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

static enum err
policy_is_pushed(struct demo *demo, struct diag *cause)
{
	return demo_run_program((const char *[]){ demo->daemons.cli, "bundle", "push", "policy",
				    "--region", DEMO_REGION, "--shadow", "10m", "--yes", "--socket",
				    demo_daemons_socket(&demo->daemons), NULL },
	    cause);
}

/* Prints the progress of the rollout, and the verdict once it has failed. */
static enum err
rollout_has_failed(struct demo *demo, struct diag *cause)
{
	struct rollout_view view;
	struct buf step = { 0 };
	struct value rows;
	enum err e = OK;

	if (query(demo, "rollout list", "region", value_string_c(DEMO_REGION), &rows, cause) != OK)
		return cause->code;
	if (rows.len == 0)
		return err_set(cause, ERR_NOTFOUND, "the push has not started a rollout");
	rollout_view_read(rows.items[0], &view);
	rollout_write_current_step(&view, &step);
	if (view.state == ROLLOUT_STATE_FAILED) {
		print_event(demo, "rollout", "%s", buf_cstr(&step));
		print_event(demo, "rollout",
		    "the policy is stopped before it decides anything, and checkout has "
		    "%u replicas",
		    demo->stats.replicas);
	} else {
		if (clock_mono_ns() >= demo->progress_due_ns) {
			print_event(demo, "rollout", "%s", buf_cstr(&step));
			demo->progress_due_ns = clock_mono_ns() + PROGRESS_S * NS_PER_S;
		}
		e = err_set(cause, ERR_BUSY, "the rollout was not stopped: %s", buf_cstr(&step));
	}
	buf_fini(&step);
	return e;
}

/* -- Steps ---------------------------------------------------------------- */

static void
set_load(struct demo *demo, unsigned rate)
{
	print_event(demo, "load", "%s %u requests/s",
	    demo->rate == 0	  ? "starts at" :
		rate > demo->rate ? "rises to" :
				    "falls to",
	    rate);
	demo->rate = rate;
	demo->load_changed_ns = clock_mono_ns();
	demo->is_overloaded = false;
	shop_set_load(demo->shop, rate);
}

static enum err
raise_load(struct demo *demo, unsigned rate, struct diag *diag)
{
	set_load(demo, rate);
	if (wait_for(demo, checkout_keeps_up, diag) != OK)
		return diag->code;
	print_event(demo, "checkout", "%u replicas keep up: the queue is empty, latency %u ms",
	    demo->stats.replicas, demo->stats.latency_ms);
	return OK;
}

static enum err
start(struct demo *demo, struct diag *diag)
{
	struct demo_daemons *daemons = &demo->daemons;
	const char *objects = arena_printf(demo->scratch, OBJECTS_FORMAT, SHOP_REPLICAS_MAX,
	    SHOP_REPLICAS_INITIAL, SLO_MS);

	if (file_write("objects.yaml", objects, strlen(objects), diag) != OK ||
	    demo_daemons_start(daemons, (unsigned)demo->options->port, diag) != OK ||
	    shop_new(daemons->agent.http_port, &demo->shop, diag) != OK ||
	    wait_for(demo, cluster_is_formed, diag) != OK ||
	    wait_for(demo, objects_are_applied, diag) != OK ||
	    wait_for(demo, role_is_granted, diag) != OK ||
	    wait_for(demo, agent_is_registered, diag) != OK)
		return diag->code;
	print_text(
	    "Started %u controller%s, an agent, and the service checkout, which calls "
	    "payments.\nCheckout has %d replicas. Its target states that each serves one request "
	    "at a time,\nand sets an SLO: a p99 latency of %d ms.\n"
	    "Dashboard: " DASHBOARD_FORMAT "\n",
	    daemons->n_controllers, daemons->n_controllers == 1 ? "" : "s", SHOP_REPLICAS_INITIAL,
	    SLO_MS, daemons->controllers[0].http_port, daemons->token);
	return OK;
}

static enum err
step_outage(struct demo *demo, struct diag *diag)
{
	set_load(demo, BASE_RATE);
	if (watch_for(demo, HEALTHY_S * NS_PER_S, diag) != OK)
		return diag->code;
	print_event(demo, "payments", "starts to fail every call");
	shop_set_outage(demo->shop, true);
	if (wait_for(demo, circuit_is_open, diag) != OK ||
	    watch_for(demo, OUTAGE_S * NS_PER_S, diag) != OK)
		return diag->code;
	print_event(demo, "payments",
	    "is repaired; %u calls reached it and failed, and %u were rejected at once",
	    demo->stats.payments_failed, demo->stats.payments_rejected);
	shop_set_outage(demo->shop, false);
	return wait_for(demo, circuit_is_closed, diag);
}

static enum err
step_bad_policy(struct demo *demo, struct diag *diag)
{
	static const char policy[] = "package scaling\n\n" BAD_RULE "\n";

	if (file_make_dirs("policy", diag) != OK ||
	    file_write("policy/scaling.rego", policy, strlen(policy), diag) != OK ||
	    wait_for(demo, policy_is_pushed, diag) != OK)
		return diag->code;
	print_event(demo, "rollout",
	    "starts for a policy that takes the request rate to be per minute:\n" BAD_RULE);
	demo->progress_due_ns = clock_mono_ns() + PROGRESS_S * NS_PER_S;
	return wait_for(demo, rollout_has_failed, diag);
}

static enum err
step_surge(struct demo *demo, struct diag *diag)
{
	const int64_t step_ns = STEP_S * NS_PER_S;
	int64_t wait_ns = MAX(demo->load_changed_ns + BASELINE_S * NS_PER_S - clock_mono_ns(), 0);

	/* The load rises at the start of a step, so that no regular evaluation sees a part of the
	 * rise first, and every run gets nearly the same decision. */
	wait_ns += step_ns - (clock_wall_ns() + wait_ns) % step_ns;
	print_event(demo, "load", "is steady at %u requests/s, and will jump in %d s", demo->rate,
	    (int)(wait_ns / NS_PER_S) + 1);
	if (watch_for(demo, wait_ns, diag) != OK)
		return diag->code;
	return raise_load(demo, PEAK_RATE, diag);
}

static enum err
step_rules(struct demo *demo, struct diag *diag)
{
	static const char database[] = "package rules.database\n\n" CEILING_RULE "\n";
	static const char sale[] = "package rules.sale\n\n" FLOOR_RULE "\n";

	print_event(demo, "policy",
	    "the company protects its database; each replica has 10 connections:\n" CEILING_RULE);
	if (file_make_dirs("company", diag) != OK ||
	    file_write("company/database.rego", database, strlen(database), diag) != OK ||
	    wait_for(demo, company_rule_is_pushed, diag) != OK)
		return diag->code;
	print_event(demo, "policy", "the shop's team pushes its own rule for a sale:\n" FLOOR_RULE);
	if (file_make_dirs("shop", diag) != OK ||
	    file_write("shop/sale.rego", sale, strlen(sale), diag) != OK ||
	    wait_for(demo, team_rule_is_pushed, diag) != OK ||
	    wait_for(demo, checkout_is_at_its_ceiling, diag) != OK)
		return diag->code;
	print_event(demo, "checkout", "has %u replicas for the sale, as many as the company allows",
	    demo->stats.replicas);
	if (wait_for(demo, team_rule_is_rolled_back, diag) != OK ||
	    wait_for(demo, company_rule_is_rolled_back, diag) != OK)
		return diag->code;
	print_event(demo, "policy", "the team and the company each roll their own rule back");
	return OK;
}

static enum err
step_failover(struct demo *demo, struct diag *diag)
{
	unsigned killed, rate;

	if (wait_for(demo, cluster_is_formed, diag) != OK)
		return diag->code;
	killed = demo->leader;
	demo_daemon_kill(&demo->daemons.controllers[killed - 1]);
	print_event(demo, "cluster", "controller %u, the leader, is killed with SIGKILL", killed);
	if (wait_for(demo, cluster_is_formed, diag) != OK)
		return diag->code;
	print_event(demo, "cluster", "controller %u is the new leader", demo->leader);
	/* Exceed the capacity by a quarter, so that the SLO is missed at the next decision. */
	rate = MIN(demo->stats.replicas * SHOP_REPLICA_RATE * 5 / 4,
	    (SHOP_REPLICAS_MAX - 1u) * SHOP_REPLICA_RATE);
	if (raise_load(demo, rate, diag) != OK ||
	    demo_daemon_start(&demo->daemons.controllers[killed - 1], diag) != OK ||
	    wait_for(demo, cluster_is_formed, diag) != OK)
		return diag->code;
	print_event(demo, "cluster", "controller %u is restarted, and back in the cluster", killed);
	return OK;
}

static const struct step {
	const char *title;
	enum err (*run)(struct demo *demo, struct diag *diag);
	unsigned controllers_min;
} steps[] = {
	{ "Open and close a circuit", step_outage, 1 },
	{ "Stop a bad policy", step_bad_policy, 1 },
	{ "Answer a surge", step_surge, 1 },
	{ "Put a team's rule under the company's", step_rules, 1 },
	{ "Replace the leader", step_failover, 3 },
};

/* Returns only if a daemon exits. */
static enum err
keep_running(struct demo *demo, struct diag *diag)
{
	static const char *const examples[] = { "status", "explain target checkout",
		"circuit history payments", ("rollout status --region " DEMO_REGION),
		"target override checkout --replicas 2 --for 30s" };

	print_text(
	    "\nThe dashboard shows the stopped rollout as a warning, and lets you abort it:\n"
	    "  " DASHBOARD_FORMAT "\nIn another terminal, try:\n",
	    demo->daemons.controllers[0].http_port, demo->daemons.token);
	/* Unlike a variable, the flag overrides whatever selects the user's own cluster. */
	for (size_t i = 0; i < ARRAY_LEN(examples); i++)
		print_text("  %s -s %s %s\n", program_invocation_name,
		    demo_daemons_socket(&demo->daemons), examples[i]);
	print_text(
	    "The load continues for %d minutes. Press Ctrl-C to stop and remove everything.\n",
	    LOAD_MINUTES);
	if (watch_for(demo, LOAD_MINUTES * 60 * NS_PER_S, diag) != OK)
		return diag->code;
	set_load(demo, 0);
	return watch_for(demo, INT64_MAX, diag);
}

static enum err
run_steps(struct demo *demo, struct diag *diag)
{
	if (start(demo, diag) != OK)
		return diag->code;
	for (size_t i = 0; i < ARRAY_LEN(steps); i++)
		if (demo->daemons.n_controllers >= steps[i].controllers_min) {
			print_text("\n%zu. %s\n", i + 1, steps[i].title);
			if (steps[i].run(demo, diag) != OK)
				return diag->code;
		}
	if (!demo->options->exit)
		return keep_running(demo, diag);
	print_text("\nAll steps succeeded.\n");
	return OK;
}

/* After a timeout, adds the cluster's own diagnosis, such as a hook that fails. */
static enum exit_code
print_failure(const struct demo *demo, const struct diag *diag)
{
	struct diag status = { 0 };

	client_error(EXIT_FAILED, "the demo failed: %s", diag->text);
	if (diag->code == ERR_TIMEOUT &&
	    demo_run_program((const char *[]){ demo->daemons.cli, "status", "--socket",
				 demo_daemons_socket(&demo->daemons), NULL },
		&status) != OK)
		client_error(EXIT_FAILED, "%s", status.text);
	return EXIT_FAILED;
}

static enum exit_code
run_supervised(const struct call *call, const char *dir)
{
	const struct demo_options *options = call->options;
	struct demo demo = { .options = options,
		.scratch = arena_new(),
		.started_ns = clock_mono_ns(),
		.daemons = { .arena = call->arena,
		    .dir = dir,
		    .n_controllers = (unsigned)options->controllers } };
	struct diag diag = { 0 };
	enum exit_code code = run_steps(&demo, &diag) == OK ? EXIT_OK : print_failure(&demo, &diag);

	shop_free(demo.shop);
	arena_free(demo.scratch);
	return code;
}

static enum exit_code
run_demo(const struct call *call)
{
	const struct demo_options *options = call->options;

	if (options->controllers > DEMO_CONTROLLERS_MAX || options->controllers % 2 == 0)
		return command_usage(call->command, "--controllers must be 1, 3 or 5");
	if (options->port > UINT16_MAX)
		return command_usage(call->command, "--port must be at most %d", UINT16_MAX);
	/* With --exit, success means that every step has happened. */
	return supervisor_run(call, run_supervised, options->exit ? EXIT_FAILED : EXIT_OK);
}

const struct command command_demo = {
	.name = "demo",
	.arguments = "",
	.summary = "Run a local demo of scaling, a circuit breaker and a rollout",
	.about = "Starts a controller, an agent, two sample HTTP services and a load generator\n"
		 "on loopback, in a temporary directory. It then breaks a dependency, pushes\n"
		 "a bad policy, raises the load, adds a company's rule and a team's, and\n"
		 "prints what Regent decides.\n\n"
		 "It needs regentd and regent-agent, but not root. It uses no existing\n"
		 "configuration, context or cluster, and removes everything when it ends.",
	.options = demo_table,
	.defaults = &(const struct demo_options){ .controllers = 1,
	    .port = 7413,
	    .timeout_ns = 120 * NS_PER_S },
	.options_size = sizeof(struct demo_options),
	.run = run_demo,
};
