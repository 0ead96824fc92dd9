/* Parses a load trace: CSV with a header and rows "minute,load". */
#include "decision/sim/internal.h"

#include <stdlib.h>

enum { FIELD_MAX = 64 }; /* Bytes of a number. */
#define NUMBER_MAX 1e15
#define MEAN_MIN 1e-15 /* The load is divided by its mean. */

struct parser {
	struct arena *arena;
	const char *file;
	unsigned line;
	double first_minute;
	VEC(struct sim_trace_row) rows;
	struct diag *diag;
};

static bool
is_blank(char c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

static struct str
trim(struct str s)
{
	while (s.len != 0 && is_blank(s.p[0]))
		s = str_from(s.p + 1, s.len - 1);
	while (s.len != 0 && is_blank(s.p[s.len - 1]))
		s.len--;
	return s;
}

/* Removes the text up to `separator` from `rest`, and returns it trimmed. */
static struct str
take_until(struct str *rest, char separator)
{
	const char *end = rest->len == 0 ? NULL : memchr(rest->p, separator, rest->len);
	struct str taken = str_from(rest->p, end == NULL ? rest->len : (size_t)(end - rest->p));

	*rest = end == NULL ? STR("") : str_from(end + 1, rest->len - taken.len - 1);
	return trim(taken);
}

static bool
parse_number(struct str field, double *ret)
{
	char text[FIELD_MAX + 1], *end;

	if (field.len == 0 || field.len > FIELD_MAX)
		return false;
	memcpy(text, field.p, field.len);
	text[field.len] = '\0';
	*ret = strtod(text, &end);
	return end == text + field.len;
}

static enum err
invalid(const struct parser *p, const char *message)
{
	return err_at(p->diag, ERR_INVAL, p->file, p->line, 0, "%s", message);
}

static enum err
parse_row(struct parser *p, struct str line)
{
	struct sim_trace_row row;

	if (!parse_number(take_until(&line, ','), &row.minute))
		return p->line == 1 ? OK : /* The first line is the header. */
				      invalid(p,
					  "expected minute,load: the minute is not a "
					  "number");
	if (!parse_number(trim(line), &row.load))
		return invalid(p, "expected minute,load: the load is not a number");
	if (!(row.minute >= 0 && row.minute <= NUMBER_MAX))
		return invalid(p, "the minute must be from 0 to 1e15");
	if (!(row.load >= 0 && row.load <= NUMBER_MAX))
		return invalid(p, "the load must be from 0 to 1e15");
	if (p->rows.n == 0)
		p->first_minute = row.minute;
	row.minute -= p->first_minute;
	if (p->rows.n != 0 && row.minute <= p->rows.items[p->rows.n - 1].minute)
		return invalid(p, "the minute must be later than in the previous row");
	if (row.minute > SIM_DAYS_MAX * 1440 || p->rows.n == SIM_TRACE_ROWS_MAX)
		return err_at(p->diag, ERR_LIMIT, p->file, p->line, 0,
		    "a trace can have at most %d days and %d rows", SIM_DAYS_MAX,
		    SIM_TRACE_ROWS_MAX);
	avec_push(p->arena, &p->rows, row);
	return OK;
}

enum err
sim_trace_read(struct arena *arena, struct str text, const char *file, struct sim_trace *ret,
    struct diag *diag)
{
	struct parser p = { .arena = arena, .file = file, .diag = diag };
	double mean = 0;

	if (text.len > SIM_TRACE_FILE_MAX)
		return err_at(diag, ERR_LIMIT, file, 0, 0, "the file is larger than %d bytes",
		    SIM_TRACE_FILE_MAX);
	while (text.len != 0) {
		struct str line = take_until(&text, '\n');
		enum err e;

		p.line++;
		e = line.len == 0 ? OK : parse_row(&p, line);
		if (e != OK)
			return e;
	}
	if (p.rows.n < 2 || p.rows.items[p.rows.n - 1].minute < 1)
		return invalid(&p, "expected rows minute,load that span at least one minute");
	for (size_t i = 0; i < p.rows.n; i++)
		mean += p.rows.items[i].load / (double)p.rows.n;
	if (mean < MEAN_MIN)
		return invalid(&p, "the load is zero in every row");
	*ret = (struct sim_trace){ p.rows.items, p.rows.n, mean,
		(int64_t)p.rows.items[p.rows.n - 1].minute * 60 };
	return OK;
}
