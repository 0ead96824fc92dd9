/* The tables of problem types, severities and categories. */
#include "api/problem.h"

const struct problem_type_info problem_types[PROBLEM_TYPE_COUNT] = {
#define X(id, name, severity, category, label, description) \
	{ name, SEVERITY_##severity, CATEGORY_##category, label, description },
#include "api/problem.def"
#undef X
};

const char *const problem_severity_names[SEVERITY_INFO + 1] = { "critical", "warning", "info" };

const char *const problem_category_names[CATEGORY_COUNT] = {
#define X(id, name) name,
	PROBLEM_CATEGORIES(X)
#undef X
};

enum problem_type
problem_type_find(struct str name)
{
	enum problem_type type = 0;

	while (type < PROBLEM_TYPE_COUNT && !str_eq_c(name, problem_types[type].name))
		type++;
	return type;
}
