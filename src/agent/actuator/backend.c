/* The table of back ends, and the choice among them for each target. */
#include "agent/actuator/backend.h"

static bool
accepts_any(const struct managed_target *target, const struct row_target *row)
{
	UNUSED(target);
	UNUSED(row);
	return true;
}

/* The controllers report an agent that cannot scale at all. */
static void
explain_no_backend(struct managed_target *target, const struct row_target *row)
{
	UNUSED(row);
	if (target->enforce && actuator_can_scale(target->actuator))
		target_set_problem(target, "NoActuator",
		    "the agent scales this namespace's targets only through plugins: set "
		    "actuator.plugin and actuator.resource");
	else if (target->status.known)
		target_set_problem(target, "", "");
}

/* It only takes the counts that applications and collectors report. */
static const struct actuator_backend no_backend = {
	.checks_namespace = true, .accepts = accepts_any, .refresh = explain_no_backend
};

static const struct actuator_backend *const backends[] = {
	&plugin_backend,
	&kubernetes_backend,
	&pool_backend,
	&unresolved_pool_backend,
	&hook_backend,
	&no_backend,
};

void
backends_open(struct actuator *actuator)
{
	actuator->shared = arena_zalloc(actuator->arena, ARRAY_LEN(backends) * sizeof(void *));
	for (size_t i = 0; i < ARRAY_LEN(backends); i++)
		if (backends[i]->open != NULL)
			actuator->shared[i] = backends[i]->open(actuator);
}

void
backends_close(struct actuator *actuator)
{
	for (size_t i = 0; i < ARRAY_LEN(backends); i++)
		if (backends[i]->close != NULL)
			backends[i]->close(actuator->shared[i]);
}

void
backends_prepare(struct actuator *actuator)
{
	for (size_t i = 0; i < ARRAY_LEN(backends); i++)
		if (backends[i]->prepare != NULL)
			backends[i]->prepare(actuator->shared[i]);
}

bool
actuator_can_scale(const struct actuator *actuator)
{
	for (size_t i = 0; i < ARRAY_LEN(backends); i++)
		if (backends[i]->is_configured != NULL && backends[i]->is_configured(actuator))
			return true;
	return false;
}

static size_t
choose(const struct managed_target *target, const struct row_target *row)
{
	size_t i = 0;

	while (!(backends[i]->checks_namespace || target->in_scope) ||
	    !backends[i]->accepts(target, row))
		i++;
	return i;
}

/* Nothing that the old back end has observed or reported holds for the next. */
static void
leave_backend(struct managed_target *target)
{
	bool had_status = target->status.known;

	if (target->backend->release != NULL)
		target->backend->release(target);
	mem_free(target->state);
	target_status_fini(&target->status);
	if (had_status)
		target_set_problem(target, "", "");
	observer_forget(target);
	takeover_reset(target);
}

bool
backend_refresh(struct managed_target *target, const struct row_target *row)
{
	size_t i = choose(target, row);
	const struct actuator_backend *backend = backends[i], *old = target->backend;

	target->awaits_backend = backend != old &&
	    (target_is_scaling(target) || target->observer != NULL);
	if (target->awaits_backend)
		return false;
	if (backend != old) {
		if (old != NULL)
			leave_backend(target);
		target->backend = backend;
		target->shared = target->actuator->shared[i];
		target->state = backend->state_size == 0 ? NULL : mem_zalloc(backend->state_size);
	}
	if (backend->refresh != NULL)
		backend->refresh(target, row);
	return old != NULL && backend != old;
}
