/* A queue gets a target in which waiting jobs add replicas, and running jobs keep them.
 *
 * A replica is added for twice the jobs that it runs at once, so a job waits for about two
 * others. With fewer, a burst starts a worker for each job, which then idles for longer than it
 * has worked. The queries take the maximum, because several exporters may read one broker.
 *
 * The others may run for hours, so a queue that has not been empty for five minutes gets one
 * replica more than are busy. Jobs that are scheduled or to be retried count as one waiting job
 * where only a worker moves them to the queue. */
#include "cli/setup/queue_exporters.h"

#include "cli/setup/scaffold.h"
#include "cli/setup/series_labels.h"

enum { REPLICAS_MAX = 10 }; /* As for a small service. */

/* Running jobs keep their workers, so the window only has to bridge the time between two jobs,
 * and two scrapes at the usual interval of 15 s. */
#define WORKER_SCALE_IN "scale_down: {stabilization: 30s}"
/* No metric shows how many consumers of a message broker are busy, and one that stops returns
 * its prefetched messages or rebalances its group. The window is KEDA's. The tolerance ignores
 * the noise of a backlog, and the cooldown joins the steps in which KEDA follows it down. */
#define CONSUMER_SCALE_IN "scale_down: {stabilization: 5m, tolerance: 50}, cooldown: 5m"

#define CHECK_CONCURRENCY "Set per_replica of running to the jobs that a worker takes at once."

const struct queue_exporter queue_exporters[] = {
	/* github.com/mdawar/rq-exporter. The status depends on its version of prometheus_client.
	 * One worker runs the scheduler. If it stops, another one takes over within a minute with
	 * these options, and otherwise after more than ten. */
	{ "RQ", "rq_jobs", "queue", NULL,
	    "max(rq_jobs{$Q,status=~\"queued|JobStatus.QUEUED\"} or "
	    "rq_jobs{$Q,status=~\"scheduled|JobStatus.SCHEDULED\"} > bool 0)",
	    "max(rq_jobs{$Q,status=~\"started|JobStatus.STARTED\"})", 1, 2,
	    "rq worker --url redis://127.0.0.1:6379 --with-scheduler --maintenance-interval 30 "
	    "--worker-ttl 60 $Q",
	    "Check that max suits your workers.", WORKER_SCALE_IN },
	/* github.com/danihodovic/celery-exporter. It counts running tasks per host name, and drops
	 * the series of a worker that has stopped. It sees neither tasks with an ETA nor those that
	 * a crashed worker has left in Redis, which only another worker returns to the queue. */
	{ "Celery", "celery_queue_length", "queue_name", NULL, "max(celery_queue_length{$Q})",
	    "sum(max by (hostname) (celery_worker_tasks_active{$B})) or "
	    "(max(celery_active_worker_count{$Q}) == 0)",
	    1, 2,
	    "celery --app tasks worker --queues $Q --hostname celery@$B-{replica}.%h --concurrency "
	    "1 --prefetch-multiplier 1",
	    CHECK_CONCURRENCY
	    " Give the exporter --queues, so that it knows a queue without workers. One worker "
	    "stays, because no metric shows delayed tasks or those of a crashed worker; before you "
	    "set min: 0, see regent help queue-workers.",
	    WORKER_SCALE_IN, .hides_jobs = true },
	/* github.com/Strech/sidekiq-prometheus-exporter. A queue without processes has no series
	 * of busy workers. By default, Sidekiq has 5 threads, and ends its jobs 25 s after SIGTERM;
	 * the timeout here is just below a pool's stop_timeout. */
	{ "Sidekiq", "sidekiq_queue_enqueued_jobs", "name", NULL,
	    "max(sidekiq_queue_enqueued_jobs{$Q} or sidekiq_scheduled_jobs{$B} + "
	    "sidekiq_retry_jobs{$B} > bool 0)",
	    "max(sidekiq_queue_busy_workers{$Q}) or 0 * max(sidekiq_queue_enqueued_jobs{$Q})", 5,
	    10, "bundle exec sidekiq --queue $Q --timeout 3500", CHECK_CONCURRENCY,
	    WORKER_SCALE_IN },
	/* The plugin rabbitmq_prometheus, and github.com/kbudde/rabbitmq_exporter. */
	{ "RabbitMQ", "rabbitmq_queue_messages_ready", "queue", "vhost",
	    "max(rabbitmq_queue_messages_ready{$Q})",
	    "max(rabbitmq_queue_messages_unacked{$Q} or "
	    "rabbitmq_queue_messages_unacknowledged{$Q})",
	    1, 2, "/usr/local/bin/$B", CHECK_CONCURRENCY, CONSUMER_SCALE_IN },
	/* github.com/danielqsj/kafka_exporter. The lag includes the records in progress, and is -1
	 * without an offset. One job counts as running while the group commits offsets. The lag
	 * per replica is KEDA's default. */
	{ "Kafka", "kafka_consumergroup_lag", "consumergroup", NULL,
	    "sum(max by (topic, partition) (clamp_min(kafka_consumergroup_lag{$Q}, 0)))",
	    "max(changes(kafka_consumergroup_current_offset{$Q}[5m])) > bool 0", 1, 10,
	    "/usr/local/bin/$B",
	    "Set max to the number of partitions, and per_replica of waiting to the lag that you "
	    "accept.",
	    CONSUMER_SCALE_IN, .is_partitioned = true },
	{ NULL },
};

struct job_queue
queue_read(struct arena *arena, const struct queue_exporter *exporter, struct value labels)
{
	struct job_queue queue = { .exporter = exporter,
		.name = label_get(arena, labels, exporter->name_label),
		.space = label_get(arena, labels, "namespace") };
	struct buf text = { 0 };

	if (queue.name == NULL)
		return queue;
	(void)label_match(arena, labels, "namespace", &text);
	(void)label_match(arena, labels, "job", &text);
	(void)label_match(arena, labels, exporter->scope_label, &text);
	queue.broker_matchers = arena_strdup(arena, buf_cstr(&text));
	label_add_matcher(&text, exporter->name_label, queue.name);
	queue.matchers = buf_move(arena, &text).p;
	return queue;
}

/* Returns `template` as a YAML scalar, with `q` for $Q and `b` for $B. */
static const char *
expand(struct arena *arena, const char *template, const char *q, const char *b)
{
	struct buf text = { 0 };
	const char *quoted;

	for (const char *c = template; *c != '\0'; c++)
		if (*c == '$')
			buf_add_c(&text, *++c == 'Q' ? q : b);
		else
			buf_add_str(&text, str_from(c, 1));
	quoted = scaffold_quote(arena, buf_cstr(&text));
	buf_fini(&text);
	return quoted;
}

void
queue_write_target(struct arena *arena, const struct job_queue *queue, const char *key,
    const char *agent, struct buf *out)
{
	const struct queue_exporter *exporter = queue->exporter;

	buf_printf(out,
	    "  %s:\n    mode: observe\n    min: %d\n    max: %d\n"
	    "    actuator: {agent: %s}\n    metrics:\n",
	    key, exporter->hides_jobs, REPLICAS_MAX, scaffold_quote(arena, agent));
	buf_printf(out, "    - name: waiting\n      query: %s\n      per_replica: %u\n",
	    expand(arena, exporter->waiting, queue->matchers, queue->broker_matchers),
	    exporter->waiting_per_replica);
	buf_printf(out,
	    "    - name: running\n      query: %s\n      per_replica: %u\n"
	    "      running: true\n",
	    expand(arena, exporter->running, queue->matchers, queue->broker_matchers),
	    exporter->concurrency);
	if (!exporter->is_partitioned)
		buf_printf(out, "    - name: stalled\n      query: %s\n      per_replica: %u\n",
		    expand(arena,
			arena_printf(arena, "((%s) + %u) * (min_over_time(%s[5m:15s]) > bool 0)",
			    exporter->running, exporter->concurrency, exporter->waiting),
			queue->matchers, queue->broker_matchers),
		    exporter->concurrency);
	/* Without the fallback, no worker would start while the exporter or Prometheus is down. */
	buf_printf(out, "    settings: {scale_to_zero: true, %s, fallback_replicas: 1}\n",
	    exporter->scale_in);
}

/* Returns a label value as one word of a command line. It must not be able to add arguments. */
static const char *
command_word(const char *text)
{
	static const char plain[] =
	    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.:/";

	return text[0] != '-' && text[strspn(text, plain)] == '\0' ? text : "QUEUE";
}

void
queue_write_pool(struct arena *arena, const struct job_queue *queue, const char *key,
    const char *name, struct buf *out)
{
	if (out->len == 0)
		buf_add_c(out,
		    "\n# Queue workers. Use one `pools` key for all pools: "
		    "regent help queue-workers\n#pools:\n");
	buf_printf(out, "#- target: %s\n#  command: %s\n", key,
	    expand(arena, queue->exporter->command, command_word(queue->name), name));
}
