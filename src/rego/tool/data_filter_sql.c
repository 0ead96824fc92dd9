/* Generates SQL WHERE conditions from UCAST, with escaping against SQL
 * injection. Numbers are quoted like strings, because the column determines the
 * type. Identifiers can come from policies and inputs, so they are quoted
 * unless they are plain words. */
#include "rego/tool/data_filter.h"

struct sql {
	enum filter_target target;
	struct buf *out;
	struct diag *diag;
};

/* -- literals and identifiers -- */

/* Writes a string literal. A backslash is an ordinary character in standard
 * SQL, which SQLite and SQL Server follow. It starts an escape in MySQL and in
 * PostgreSQL's E'...' strings. */
static void
write_string(struct sql *sql, struct str text)
{
	bool plain = sql->target == FILTER_SQLSERVER ||
	    sql->target == FILTER_SQLITE;

	if (sql->target == FILTER_SQLSERVER)
		buf_add_byte(sql->out, 'N');
	else if (sql->target == FILTER_POSTGRESQL)
		buf_add_byte(sql->out, 'E');
	buf_add_byte(sql->out, '\'');
	for (size_t i = 0; i < text.len; i++) {
		char c = text.p[i];

		if (c == '\0' && sql->target == FILTER_SQLITE)
			buf_add_c(sql->out, "'||char(0)||'");
		else if (plain)
			buf_add(sql->out, c == '\'' ? "''" : &c,
			    1u + (c == '\''));
		else if (c == '\0')
			buf_add_c(sql->out, "\\0");
		else if (c == '\n')
			buf_add_c(sql->out, "\\n");
		else if (c == '\r')
			buf_add_c(sql->out, "\\r");
		else if (c == '\t')
			buf_add_c(sql->out, "\\t");
		else if (c == '\b')
			buf_add_c(sql->out, "\\b");
		else
			buf_printf(sql->out, "%s%c",
			    strchr("'\"\\", c) != NULL ? "\\" : "", c);
	}
	buf_add_byte(sql->out, '\'');
}

static MUST_CHECK enum err
write_constant(struct sql *sql, struct value v)
{
	char scratch[VALUE_NUMBER_TEXT];

	if (v.tag == VALUE_NULL)
		buf_add_c(sql->out, "NULL");
	else if (value_is_bool(v))
		buf_add_c(sql->out, v.tag == VALUE_TRUE ? "TRUE" : "FALSE");
	else if (value_is_number(v))
		write_string(sql, value_number_text(v, scratch));
	else if (v.tag == VALUE_STRING)
		write_string(sql, value_str(v));
	else
		return err_set(sql->diag, ERR_UNSUPPORTED,
		    "a value of type %s cannot be written as an SQL literal",
		    value_type_name(v));
	return OK;
}

/* Writes "table.column", quoting each part separately. */
static void
write_identifier(struct sql *sql, struct str name)
{
	char quote = sql->target == FILTER_MYSQL ? '`' : '"';

	for (bool more = true; more;) {
		const char *dot = memchr(name.p, '.', name.len);
		struct str part = str_from(name.p,
		    dot == NULL ? name.len : (size_t)(dot - name.p));

		more = dot != NULL;
		name = str_from(name.p + part.len + more,
		    name.len - part.len - more);
		if (str_is_identifier(part)) {
			buf_add_str(sql->out, part);
		} else {
			buf_add_byte(sql->out, quote);
			for (size_t i = 0; i < part.len; i++) {
				if (part.p[i] == quote)
					buf_add_byte(sql->out, quote);
				buf_add_byte(sql->out, part.p[i]);
			}
			buf_add_byte(sql->out, quote);
		}
		if (more)
			buf_add_byte(sql->out, '.');
	}
}

/* -- conditions ------------------------------------------------------------- */

/* Writes a LIKE condition, escaping the wildcard characters in the operand. */
static MUST_CHECK enum err
write_like(struct sql *sql, struct str operator, struct value v)
{
	struct buf pattern = { 0 };

	if (v.tag != VALUE_STRING)
		return err_set(sql->diag, ERR_UNSUPPORTED,
		    "'" STR_FMT "' pattern requires string argument, got %s",
		    STR_ARG(operator), value_type_name(v));
	if (!str_eq_c(operator, "startswith"))
		buf_add_byte(&pattern, '%');
	for (size_t i = 0; i < v.len; i++) {
		if (strchr("\\_%", v.text[i]) != NULL && v.text[i] != '\0')
			buf_add_byte(&pattern, '\\');
		buf_add_byte(&pattern, v.text[i]);
	}
	if (!str_eq_c(operator, "endswith"))
		buf_add_byte(&pattern, '%');
	buf_add_c(sql->out, " LIKE ");
	write_string(sql, buf_str(&pattern));
	buf_fini(&pattern);
	return OK;
}

static MUST_CHECK enum err
write_in(struct sql *sql, struct str field, struct value list)
{
	enum err e = OK;

	if (list.tag != VALUE_ARRAY)
		return err_set(sql->diag, ERR_UNSUPPORTED,
		    "field operator 'in' requires collection argument");
	if (list.len == 0) { /* SQL has no empty IN list. */
		buf_add_c(sql->out, "0 = 1");
		return OK;
	}
	write_identifier(sql, field);
	buf_add_c(sql->out, " IN (");
	for (size_t i = 0; i < list.len && e == OK; i++) {
		buf_add_c(sql->out, i > 0 ? ", " : "");
		e = write_constant(sql, list.items[i]);
	}
	buf_add_byte(sql->out, ')');
	return e;
}

static MUST_CHECK enum err
write_field(struct sql *sql, struct str operator, struct str field,
    struct value v)
{
	static const char *const signs[][2] = { { "eq", "=" }, { "ne", "<>" },
		{ "gt", ">" }, { "lt", "<" }, { "gte", ">=" },
		{ "lte", "<=" } };

	if (str_eq_c(operator, "in"))
		return write_in(sql, field, v);
	write_identifier(sql, field);
	for (size_t i = 0; i < ARRAY_LEN(signs); i++) {
		if (!str_eq_c(operator, signs[i][0]))
			continue;
		if (v.tag == VALUE_NULL && i < 2) {
			buf_add_c(sql->out,
			    i == 0 ? " IS NULL" : " IS NOT NULL");
			return OK;
		}
		if (v.tag == VALUE_NULL)
			return err_set(sql->diag, ERR_UNSUPPORTED,
			    "null value "
			    "can only be used with 'eq' or 'ne' operators");
		buf_printf(sql->out, " %s ", signs[i][1]);
		if (v.tag != VALUE_OBJECT)
			return write_constant(sql, v);
		write_identifier(sql, value_str(*value_object_get_c(v, "field")));
		return OK;
	}
	return write_like(sql, operator, v);
}

/* The recursion is bounded, because filter_write() builds trees of only a few
 * levels. */
enum err
filter_sql(struct value node, enum filter_target target, struct buf *out,
    struct diag *diag)
{
	struct sql sql = { target, out, diag };
	const struct value *field = value_object_get_c(node, "field");
	struct str operator= value_str(*value_object_get_c(node, "operator"));
	struct value value = *value_object_get_c(node, "value");
	enum err e = OK;

	if (field != NULL)
		return write_field(&sql, operator, value_str(*field), value);
	if (str_eq_c(operator, "not")) {
		buf_add_c(out, "NOT ");
		return filter_sql(value.items[0], target, out, diag);
	}
	buf_add_byte(out, '(');
	for (size_t i = 0; i < value.len && e == OK; i++) {
		buf_add_c(out,
		    i == 0			  ? "" :
			str_eq_c(operator, "and") ? " AND " :
						    " OR ");
		e = filter_sql(value.items[i], target, out, diag);
	}
	buf_add_byte(out, ')');
	return e;
}
