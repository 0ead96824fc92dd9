/* Tests the mailbox, worker pool, timers and wakeups. */
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "net/io/wakeup.h"
#include "net/net.h"
#include "unit/harness.h"

static uv_loop_t loop;
static pthread_t loop_thread;

static int
setup(void **state)
{
	UNUSED(state);
	loop_thread = pthread_self();
	return uv_loop_init(&loop);
}

static int
teardown(void **state)
{
	UNUSED(state);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return 0;
}

TEST_FIXTURE(setup, teardown);

enum { N_POSTS = 1000 };

static struct {
	struct net_mailbox *mailbox;
	unsigned next;
	unsigned ids[N_POSTS];
} posts;

static void
posted(void *data)
{
	unsigned *id = data;

	assert_true(pthread_equal(pthread_self(), loop_thread));
	assert_int_equal(*id, posts.next);
	if (++posts.next == N_POSTS)
		net_mailbox_close(posts.mailbox);
}

static void *
post_all(void *data)
{
	UNUSED(data);
	for (unsigned i = 0; i < N_POSTS; i++) {
		posts.ids[i] = i;
		net_mailbox_post(posts.mailbox, posted, &posts.ids[i]);
	}
	return NULL;
}

static unsigned n_wakeups;

static void
wakeup_closed(uv_handle_t *handle)
{
	wakeup_fini(handle->data);
}

static void
on_wakeup(struct wakeup *wakeup)
{
	if (++n_wakeups < 3)
		wakeup_signal(wakeup);
	else
		uv_close((uv_handle_t *)&wakeup->poll, wakeup_closed);
}

TEST(signal_during_callback_is_not_lost)
{
	struct wakeup wakeup;

	wakeup_init(&wakeup, &loop, on_wakeup, NULL);
	wakeup_signal(&wakeup);
	wakeup_signal(&wakeup);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(n_wakeups, 3);
}

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;

static void
wait_at_gate(void *data)
{
	UNUSED(data);
	pthread_mutex_lock(&gate);
	pthread_mutex_unlock(&gate);
}

static void
do_nothing(void *data)
{
	UNUSED(data);
}

static void
count_job(void *data)
{
	++*(unsigned *)data;
}

TEST(tenant_gets_one_worker_and_part_of_the_queue)
{
	struct net_pool *pool = net_pool_new(&loop, 2, 8);
	unsigned n_queued = 0, n_slow = 0, n_fast = 0;

	pthread_mutex_lock(&gate);
	while (net_pool_submit_for(pool, STR("eu"), wait_at_gate, count_job, &n_slow) == OK)
		n_queued++;
	assert_int_equal(n_queued, 6);
	assert_int_equal(net_pool_submit_for(pool, STR("us"), do_nothing, count_job, &n_fast), OK);
	while (n_fast == 0)
		uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(n_slow, 0);
	pthread_mutex_unlock(&gate);
	net_pool_close(pool);
	assert_int_equal(n_slow, n_queued);
}

TEST(posts_from_a_thread_arrive_on_the_loop_in_order)
{
	pthread_t thread;

	posts.next = 0;
	posts.mailbox = net_mailbox_new(&loop);
	assert_int_equal(pthread_create(&thread, NULL, post_all, NULL), 0);
	pthread_join(thread, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(posts.next, N_POSTS);
}

struct work {
	bool ran, done, ran_elsewhere;
	unsigned *n_done;
};

static void
work_run(void *data)
{
	struct work *work = data;

	work->ran = true;
	work->ran_elsewhere = !pthread_equal(pthread_self(), loop_thread);
	usleep(1000);
}

static void
work_done(void *data)
{
	struct work *work = data;

	assert_true(pthread_equal(pthread_self(), loop_thread));
	work->done = true;
	(*work->n_done)++;
}

TEST(jobs_run_on_threads_and_are_reported_on_the_loop)
{
	struct work works[8] = { 0 };
	struct net_pool *pool = net_pool_new(&loop, 2, 8);
	unsigned n_done = 0;
	struct work more = { .n_done = &n_done };

	for (int i = 0; i < 8; i++) {
		works[i].n_done = &n_done;
		assert_int_equal(net_pool_submit(pool, work_run, work_done, &works[i]), OK);
	}
	assert_int_equal(net_pool_submit(pool, work_run, work_done, &more), ERR_BUSY);
	assert_true(limit_was_reached(LIMIT_ID_JOBS));
	while (n_done < 8)
		uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(net_pool_submit(pool, work_run, work_done, &more), OK);
	net_pool_close(pool);
	assert_true(more.done);
	for (int i = 0; i < 8; i++)
		assert_true(works[i].ran && works[i].done && works[i].ran_elsewhere);
}

TEST(closing_a_pool_waits_for_its_jobs)
{
	struct work works[4] = { 0 };
	struct net_pool *pool = net_pool_new(&loop, 1, 4);
	unsigned n_done = 0;

	for (int i = 0; i < 4; i++) {
		works[i].n_done = &n_done;
		assert_int_equal(net_pool_submit(pool, work_run, work_done, &works[i]), OK);
	}
	net_pool_close(pool);
	assert_int_equal(n_done, 4);
}

static struct {
	struct net_timer *timer;
	unsigned n;
} ticks;

static void
ticked(void *data)
{
	UNUSED(data);
	if (++ticks.n == 3)
		net_timer_free(ticks.timer);
}

TEST(a_timer_repeats_and_may_be_freed_in_its_own_call)
{
	ticks.n = 0;
	ticks.timer = net_timer_new(&loop, ticked, NULL);
	net_timer_start(ticks.timer, 1, 2);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(ticks.n, 3);
}

TEST(a_stopped_timer_does_not_call)
{
	ticks.n = 0;
	ticks.timer = net_timer_new(&loop, ticked, NULL);
	net_timer_start(ticks.timer, 1, 0);
	net_timer_stop(ticks.timer);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(ticks.n, 0);
	net_timer_free(ticks.timer);
}
