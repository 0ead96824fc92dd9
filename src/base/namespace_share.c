/* One counter for each namespace that holds a part of the resource. */
#include "base/namespace_share.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/fair_share.h"

struct holder {
	uint64_t used;
	char name[];
};

uint64_t
namespace_share_used(const struct namespace_share *share, struct str namespace)
{
	const struct holder *holder;

	if (namespace.len == 0)
		return share->used_without_namespace;
	holder = map_get(&share->holders, namespace);
	return holder == NULL ? 0 : holder->used;
}

bool
namespace_share_has_room(const struct namespace_share *share, struct str namespace, uint64_t n)
{
	uint64_t own = namespace_share_used(share, namespace);

	return n == 0 ||
	    (share->used + n <= share->capacity &&
		(namespace.len == 0 ||
		    own + n <= fair_share(share->capacity, share->used - own, FAIR_ANY_NUMBER)));
}

/* The text omits the size of the share, which would reveal what the others use. */
enum err
namespace_share_refuse(const struct namespace_share *share, struct str namespace, struct diag *diag)
{
	char text[DIAG_TEXT_MAX];

	if (namespace.len == 0)
		(void)snprintf(text, sizeof(text), "the limit of %" PRIu64 " %s is reached",
		    share->capacity, share->resource);
	else
		(void)snprintf(text, sizeof(text),
		    "namespace " STR_FMT " has used its share of the %" PRIu64 " %s",
		    STR_ARG(namespace), share->capacity, share->resource);
	if (share->observer.fn != NULL)
		share->observer.fn(share->observer.arg, namespace, text);
	return err_set(diag, ERR_BUSY, "%s", text);
}

enum err
namespace_share_check(const struct namespace_share *share, struct str namespace, uint64_t n,
    struct diag *diag)
{
	return namespace_share_has_room(share, namespace, n) ?
	    OK :
	    namespace_share_refuse(share, namespace, diag);
}

void
namespace_share_add(struct namespace_share *share, struct str namespace, uint64_t n)
{
	struct holder *holder;

	share->used += n;
	if (namespace.len == 0 || n == 0) {
		share->used_without_namespace += n;
		return;
	}
	holder = map_get(&share->holders, namespace);
	if (holder == NULL) {
		holder = mem_zalloc(sizeof(*holder) + namespace.len);
		memcpy(holder->name, namespace.p, namespace.len);
		(void)map_put(&share->holders, str_from(holder->name, namespace.len), holder);
	}
	holder->used += n;
}

enum err
namespace_share_acquire(struct namespace_share *share, struct str namespace, uint64_t n,
    struct diag *diag)
{
	enum err e = namespace_share_check(share, namespace, n, diag);

	if (e == OK)
		namespace_share_add(share, namespace, n);
	return e;
}

void
namespace_share_release(struct namespace_share *share, struct str namespace, uint64_t n)
{
	struct holder *holder;

	assert(n <= namespace_share_used(share, namespace));
	share->used -= n;
	if (namespace.len == 0 || n == 0) {
		share->used_without_namespace -= n;
		return;
	}
	holder = map_get(&share->holders, namespace);
	holder->used -= n;
	if (holder->used == 0)
		mem_free(map_delete(&share->holders, namespace));
	if (share->holders.n == 0)
		map_fini(&share->holders);
}

void
namespace_share_clear(struct namespace_share *share)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&share->holders, &i)) != NULL;)
		mem_free(e->data);
	map_fini(&share->holders);
	share->used = share->used_without_namespace = 0;
}
