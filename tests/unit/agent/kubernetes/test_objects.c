/* Tests the readers for target keys, workloads and other autoscalers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/kubernetes/objects.h"

/* Parses JSON that is written with single quotes. */
static struct value
parse(struct arena *arena, const char *text)
{
	char *json = arena_strdup(arena, text);
	struct value v = VALUE_UNDEF;

	for (char *p = json; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	assert_int_equal(value_from_json(arena, str_from_c(json), NULL, &v, NULL), OK);
	return v;
}

static void
key_must_name_a_kubernetes_object(void **state)
{
	static const char *const invalid[] = { "", "eu/shop/deployment", "eu/../deployment/web",
		"eu/shop/deployment/Web", "eu/shop/deployment/a/b", "eu/shop/deployment/a?b" };
	struct workload_key key;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(workload_key_parse(str_from_c(invalid[i]), &key, NULL), ERR_INVAL);
	assert_int_equal(workload_key_parse(STR("eu/shop/rollout.argoproj.io/web"), &key, NULL),
	    OK);
	assert_true(str_eq_c(key.kind, "rollout.argoproj.io") && str_eq_c(key.name, "web"));
}

static void
only_active_conditions_are_problems(void **state)
{
	struct arena *arena = arena_new();
	struct workload_object object = { 0 };

	UNUSED(state);
	workload_object_read(&object, parse(arena, "{'spec':{'replicas':3},'status':{'conditions':["
	    "{'type':'ReplicaFailure','status':'False','message':'old'},"
	    "{'reason':'ProgressDeadlineExceeded','status':'False','message':'late'}]}}"));
	assert_null(object.replica_failure);
	assert_string_equal(object.deadline_exceeded, "late");
	/* Another kind of response must not read as zero replicas. */
	assert_false(workload_object_read_scale(&object, parse(arena, "{'kind':'Status'}")));
	assert_int_equal(object.requested, 3);
	workload_object_fini(&object);
	arena_free(arena);
}

static void
autoscaler_that_reads_regent_follows(void **state)
{
	static const struct {
		const char *annotations, *spec;
		bool follows;
	} cases[] = {
		{ "", "'metrics':[{'resource':{'name':'cpu'}}]", false },
		{ "", "'metrics':[{'external':{'metric':{'name':'regent_desired_replicas'}}}]",
		    true },
		{ "", "'triggers':[{'metadata':{'url':'https://a/v1/keda/web'}}]", true },
		{ "", "'triggers':[{'metadata':{'scalerAddress':'regent.regent:7416'}}]", true },
		{ "", "'triggers':[{'metadata':{'scalerAddress':'other:9090'}}]", false },
		{ "'regent.example/follow':'true'", "'triggers':[]", true },
		{ "'regent.example/follow':'false'",
		    "'triggers':[{'metadata':{'scalerAddress':'regent:1'}}]", false },
	};
	struct arena *arena = arena_new();

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct autoscaler_object object = autoscaler_object_read(parse(arena,
		    arena_printf(arena, "{'metadata':{'namespace':'shop','annotations':{%s}},"
			"'spec':{'scaleTargetRef':{'name':'web'},%s}}", cases[i].annotations,
			cases[i].spec)));

		assert_int_equal(object.follows, cases[i].follows);
		assert_string_equal(object.reference, "apps/deployment/shop/web");
		mem_free(object.reference);
	}
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(key_must_name_a_kubernetes_object),
		cmocka_unit_test(only_active_conditions_are_problems),
		cmocka_unit_test(autoscaler_that_reads_regent_follows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
