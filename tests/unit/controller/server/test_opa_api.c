/* Tests that the OPA API never goes back to an older policy. */
#include "unit/storage/state/common.h"

#include <pthread.h>

#include "controller/rpc/rbac.h"
#include "controller/server/opa_api.h"

static struct opa_owner owner; /* callbacks passed to the OPA server */
static int locks, views;
static struct fixture *f;

struct opa_server *__wrap_opa_server_new(uv_loop_t *loop, unsigned n_threads,
    const struct opa_owner *of);
struct opa_server *
__wrap_opa_server_new(uv_loop_t *loop, unsigned n_threads, const struct opa_owner *of)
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

enum err __wrap_replica_open_view(const struct replica *replica, struct state_view **ret,
    struct diag *diag);
enum err
__wrap_replica_open_view(const struct replica *replica, struct state_view **ret, struct diag *diag)
{
	views++;
	assert_int_equal(locks, 1);
	UNUSED(replica);
	return state_view_open(f->state, ret, diag);
}

/* A thread that waited for the lock with an older view would restore that
 * view's policy. */
TEST(view_is_opened_under_the_lock)
{
	const struct rpc_principal principal = { .owner = true };
	const struct opa_request request = { .method = STR("GET"),
		.principal = str_from((const char *)&principal, sizeof(principal)),
		.target = STR("/v1/data") };
	const struct controller_config config = { .http_address = "127.0.0.1:0" };
	const struct runtime rt = { .config = &config };
	struct opa_api *api;
	struct opa_response response = { 0 };

	f = fixture_new();
	api = opa_api_new(&rt, NULL, NULL, NULL);
	locks = 0;
	assert_null(owner.pick(owner.owner, &request, &response));
	assert_int_equal(views, 1);
	assert_int_equal(locks, 0);
	assert_int_equal(response.status, 400); /* no region has a bundle */
	buf_fini(&response.body);
	opa_api_close(api);
	mem_free(api);
	fixture_free(f);
}
