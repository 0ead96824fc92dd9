/* Intrinsics: the common builtins that have their own bytecode instructions. */
#include "rego/bytecode/peephole.h"

static const struct intrinsic intrinsics[] = {
	{ "gt", CODE_COMPARE, CODE_MORE },
	{ "gte", CODE_COMPARE, CODE_MORE | CODE_SAME },
	{ "lt", CODE_COMPARE, CODE_LESS },
	{ "lte", CODE_COMPARE, CODE_LESS | CODE_SAME },
	{ "neq", CODE_COMPARE, CODE_LESS | CODE_MORE },
	{ "equal", CODE_COMPARE, CODE_SAME },
	{ "plus", CODE_ARITH, VALUE_ADD },
	{ "minus", CODE_ARITH, VALUE_SUB },
	{ "mul", CODE_ARITH, VALUE_MUL },
	{ "div", CODE_ARITH, VALUE_DIV },
	{ "rem", CODE_ARITH, VALUE_REM },
	{ "abs", CODE_ROUND, VALUE_ABS },
	{ "ceil", CODE_ROUND, VALUE_CEIL },
	{ "floor", CODE_ROUND, VALUE_FLOOR },
	{ "round", CODE_ROUND, VALUE_ROUND },
	{ "min", CODE_EXTREME, false },
	{ "max", CODE_EXTREME, true },
	{ "count", CODE_COUNT, 0 },
	{ "internal.member_2", CODE_MEMBER, 0 },
	{ "object.get", CODE_GET, 0 },
	{ "is_null", CODE_TYPE, CODE_TYPES(VALUE_NULL, VALUE_NULL) },
	{ "is_boolean", CODE_TYPE, CODE_TYPES(VALUE_FALSE, VALUE_TRUE) },
	{ "is_number", CODE_TYPE, CODE_TYPES(VALUE_INT, VALUE_NUM) },
	{ "is_string", CODE_TYPE, CODE_TYPES(VALUE_STRING, VALUE_STRING) },
	{ "is_array", CODE_TYPE, CODE_TYPES(VALUE_ARRAY, VALUE_ARRAY) },
	{ "is_object", CODE_TYPE, CODE_TYPES(VALUE_OBJECT, VALUE_OBJECT) },
	{ "is_set", CODE_TYPE, CODE_TYPES(VALUE_SET, VALUE_SET) },
	{ "startswith", CODE_AFFIX, false },
	{ "endswith", CODE_AFFIX, true },
};

bool
intrinsic_is_standard(const struct builtin *builtin)
{
	return builtin->fn != NULL && builtin->custom == NULL;
}

const struct intrinsic *
intrinsic_find(const struct ir_stmt *stmt)
{
	if (stmt->op != IR_CALL_BUILTIN || !intrinsic_is_standard(stmt->builtin))
		return NULL;
	for (size_t i = 0; i < ARRAY_LEN(intrinsics); i++)
		if (intrinsics[i].name[0] == stmt->builtin->name[0] &&
		    strcmp(intrinsics[i].name, stmt->builtin->name) == 0)
			return &intrinsics[i];
	return NULL;
}
