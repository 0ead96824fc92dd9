/* Which policy is served: never an older one than before. */
#include "unit/storage/state/common.h"

#include <pthread.h>

#include "controller/server/opa_api.h"

static struct opa_owner owner; /* what the controller gives those who serve */
static int locks, views;

struct opa_server *__wrap_opa_server_new(uv_loop_t *loop, unsigned n_threads,
    const struct opa_owner *of);
struct opa_server *
__wrap_opa_server_new(uv_loop_t *loop, unsigned n_threads,
    const struct opa_owner *of)
{
	UNUSED(loop);
	UNUSED(n_threads);
	owner = *of;
	return NULL;
}

int __real_pthread_mutex_lock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex);
int
__wrap_pthread_mutex_lock(pthread_mutex_t *mutex)
{
	locks++;
	return __real_pthread_mutex_lock(mutex);
}

int __real_pthread_mutex_unlock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_unlock(pthread_mutex_t *mutex);
int
__wrap_pthread_mutex_unlock(pthread_mutex_t *mutex)
{
	locks--;
	return __real_pthread_mutex_unlock(mutex);
}

enum err __real_state_view_open(struct state *state, struct state_view **ret,
    struct diag *diag);
enum err __wrap_state_view_open(struct state *state, struct state_view **ret,
    struct diag *diag);
enum err
__wrap_state_view_open(struct state *state, struct state_view **ret,
    struct diag *diag)
{
	views++;
	assert_int_equal(locks, 1);
	return __real_state_view_open(state, ret, diag);
}

/* Who waited for another thread with a view of before would put that policy back. */
static void
nobody_waits_with_a_view(void **state)
{
	const struct opa_request request = { .method = STR("GET"),
		.target = STR("/v1/data") };
	struct fixture *f = fixture_new();
	const struct controller_config config = {
		.http_address = "127.0.0.1:0" };
	struct controller c = { .state = f->state, .config = &config };
	struct opa_answer answer = { 0 };
	struct diag diag = { 0 };

	UNUSED(state);
	assert_int_equal(rest_open(&c, &diag), OK);
	locks = 0;
	assert_null(owner.pick(owner.owner, &request, &answer));
	assert_int_equal(views, 1);
	assert_int_equal(locks, 0);
	assert_int_equal(answer.status, 400); /* no region has a bundle */
	buf_fini(&answer.body);
	rest_close(&c);
	fixture_free(f);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(nobody_waits_with_a_view),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
