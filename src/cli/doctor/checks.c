/* Collects the checks of regent doctor, and prints them as text or JSON. */
#include <stdarg.h>

#include "cli/doctor/internal.h"

static const struct {
	const char *name;
	size_t lines_max;
} sections[] = {
#define X(id, name, lines_max) { name, lines_max },
	DOCTOR_SECTIONS(X)
#undef X
};

static const char *const result_names[] = { "OK", "WARN", "FAIL" };

/* A failure is a broken link of the chain. A warning is one that will break, or a state of
 * the workload. Types without a row are placed by their category. */
static const struct placement {
	enum doctor_section section;
	enum check_result result;
} by_category[CATEGORY_COUNT] = {
	[CATEGORY_CLUSTER] = { SECTION_CLUSTER, CHECK_FAIL },
	[CATEGORY_AGENT] = { SECTION_AGENT, CHECK_FAIL },
	[CATEGORY_METRICS_LOST] = { SECTION_METRIC, CHECK_FAIL },
	[CATEGORY_QUOTA] = { SECTION_OTHER, CHECK_FAIL },
	[CATEGORY_POLICY] = { SECTION_OTHER, CHECK_FAIL },
}, by_type[PROBLEM_TYPE_COUNT] = {
	[PROBLEM_MEMBER_BEHIND] = { SECTION_CLUSTER, CHECK_WARN },
	[PROBLEM_CERTIFICATE_EXPIRED] = { SECTION_CERTIFICATE, CHECK_FAIL },
	[PROBLEM_ISSUER_UNUSABLE] = { SECTION_CERTIFICATE, CHECK_WARN },
	[PROBLEM_CERTIFICATE_EXPIRING] = { SECTION_CERTIFICATE, CHECK_WARN },
	[PROBLEM_AGENT_CERTIFICATE_EXPIRED] = { SECTION_CERTIFICATE, CHECK_FAIL },
	[PROBLEM_AGENT_CERTIFICATE_EXPIRING] = { SECTION_CERTIFICATE, CHECK_WARN },
	[PROBLEM_AGENT_HANDSHAKE_FAILING] = { SECTION_CERTIFICATE, CHECK_WARN },
	[PROBLEM_CLOCK_SKEW] = { SECTION_CLOCK, CHECK_FAIL },
	[PROBLEM_AGENT_CLOCK_SKEW] = { SECTION_CLOCK, CHECK_FAIL },
	[PROBLEM_DISK_FULL] = { SECTION_DISK, CHECK_FAIL },
	[PROBLEM_DISK_LOW] = { SECTION_DISK, CHECK_WARN },
	[PROBLEM_DATABASE_FULL] = { SECTION_DISK, CHECK_FAIL },
	[PROBLEM_AGENT_DISK_LOW] = { SECTION_DISK, CHECK_FAIL },
	[PROBLEM_AGENT_DISK_STALLED] = { SECTION_DISK, CHECK_FAIL },
	[PROBLEM_AGENT_SOURCE_FAILING] = { SECTION_SOURCE, CHECK_FAIL },
	[PROBLEM_SOURCE_FAILING] = { SECTION_OTHER, CHECK_FAIL },
	[PROBLEM_TARGET_STUCK] = { SECTION_ACTUATOR, CHECK_FAIL },
	[PROBLEM_ACTUATOR_MISSING] = { SECTION_ACTUATOR, CHECK_FAIL },
	[PROBLEM_ACTUATOR_FAILING] = { SECTION_ACTUATOR, CHECK_FAIL },
	[PROBLEM_WORKLOAD_PROBLEM] = { SECTION_ACTUATOR, CHECK_FAIL },
};

static void PRINTF_LIKE(3, 0)
    add_formatted(struct doctor *doctor, struct doctor_check check, const char *fmt, va_list ap)
{
	struct buf text = { 0 };

	buf_vprintf(&text, fmt, ap);
	check.summary = arena_strdup(doctor->arena, buf_cstr(&text));
	avec_push(doctor->arena, &doctor->checks, check);
	buf_fini(&text);
}

void
doctor_ok(struct doctor *doctor, enum doctor_section section, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_formatted(doctor, (struct doctor_check){ .section = section }, fmt, ap);
	va_end(ap);
}

void
doctor_add(struct doctor *doctor, enum doctor_section section, enum check_result result,
    const char *remedy, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_formatted(doctor, (struct doctor_check){ section, result, .remedy = remedy }, fmt, ap);
	va_end(ap);
}

static const char *
text_or_null(struct arena *arena, struct str text)
{
	return text.len == 0 ? NULL : arena_strndup(arena, text.p, text.len);
}

void
doctor_add_problem(struct doctor *doctor, const struct wire_problem *problem)
{
	enum problem_type type = problem_type_find(problem->type);
	struct placement place = { SECTION_OTHER, CHECK_WARN };
	struct arena *arena = doctor->arena;

	if (type == PROBLEM_TYPE_COUNT) /* from a newer controller */
		place.result = CHECK_FAIL;
	else if (by_type[type].result != CHECK_OK)
		place = by_type[type];
	else if (by_category[problem_types[type].category].result != CHECK_OK)
		place = by_category[problem_types[type].category];
	if (str_eq_c(problem->severity, problem_severity_names[SEVERITY_INFO]))
		place.result = CHECK_WARN;
	avec_push(arena, &doctor->checks,
	    ((struct doctor_check){ place.section, place.result,
		arena_printf(arena, STR_FMT, STR_ARG(problem->summary)),
		text_or_null(arena, problem->cause), text_or_null(arena, problem->remedy),
		text_or_null(arena, problem->command), problem->type }));
}

bool
doctor_is_actuator_problem(struct str name)
{
	enum problem_type type = problem_type_find(name);

	return type != PROBLEM_TYPE_COUNT && by_type[type].section == SECTION_ACTUATOR;
}

bool
doctor_has_summary(const struct doctor *doctor, const char *summary)
{
	for (size_t i = 0; i < doctor->checks.n; i++)
		if (strcmp(doctor->checks.items[i].summary, summary) == 0)
			return true;
	return false;
}

bool
doctor_section_is_ok(const struct doctor *doctor, enum doctor_section section)
{
	for (size_t i = 0; i < doctor->checks.n; i++)
		if (doctor->checks.items[i].section == section &&
		    doctor->checks.items[i].result != CHECK_OK)
			return false;
	return true;
}

/* Texts can come from any agent or exporter, and must not look like further checks. */
static void
write_line(const char *result, const char *label, const char *text, struct buf *out)
{
	size_t start = out->len;

	if (text == NULL)
		return;
	buf_printf(out, "%-6s%-13s", result, label);
	show_text(value_string_c(text), out);
	for (size_t i = start; i < out->len; i++)
		if (out->data[i] == '\n')
			out->data[i] = ' ';
	buf_add_byte(out, '\n');
}

/* Limits the lines of each type, so that a frequent problem cannot hide a rare one. */
static void
write_group(const struct doctor *doctor, enum doctor_section section, enum check_result result,
    struct buf *out)
{
	size_t counts[PROBLEM_TYPE_COUNT + 1] = { 0 }, n_hidden = 0;

	for (size_t i = 0; i < doctor->checks.n; i++) {
		const struct doctor_check *check = &doctor->checks.items[i];

		if (check->section != section || check->result != result)
			continue;
		if (++counts[problem_type_find(check->type)] > sections[section].lines_max &&
		    !doctor->options->verbose) {
			n_hidden++;
			continue;
		}
		write_line(result_names[result], sections[section].name, check->summary, out);
		write_line("", "  cause:", check->cause, out);
		write_line("", result == CHECK_OK ? "  advice:" : "  remedy:", check->remedy, out);
		write_line("", "  run:", check->command, out);
	}
	if (n_hidden != 0)
		write_line(result_names[result], sections[section].name,
		    arena_printf(doctor->arena, "and %zu more; see --verbose", n_hidden), out);
}

static void
print_json(const struct doctor *doctor, bool ok)
{
	struct arena *arena = doctor->arena;
	struct value *items = arena_array(arena, doctor->checks.n, sizeof(*items));

	for (size_t i = 0; i < doctor->checks.n; i++) {
		const struct doctor_check *check = &doctor->checks.items[i];

		items[i] = OBJECT(arena, { "result", value_string_c(result_names[check->result]) },
		    { "section", value_string_c(sections[check->section].name) },
		    { "type", wire_text(check->type) }, { "summary", wire_text_c(check->summary) },
		    { "cause", wire_text_c(check->cause) },
		    { "remedy", wire_text_c(check->remedy) },
		    { "command", wire_text_c(check->command) });
	}
	show_value(&doctor->options->client,
	    OBJECT(arena, { "ok", value_bool(ok) },
		{ "checks", value_array(items, doctor->checks.n) }));
}

enum exit_code
doctor_print(const struct doctor *doctor)
{
	size_t n[CHECK_FAIL + 1] = { 0 };
	struct buf out = { 0 };

	for (size_t i = 0; i < doctor->checks.n; i++)
		n[doctor->checks.items[i].result]++;
	if (doctor->options->client.json) {
		print_json(doctor, n[CHECK_FAIL] == 0);
	} else {
		for (enum doctor_section section = 0; section < SECTION_COUNT; section++)
			for (enum check_result result = CHECK_OK; result <= CHECK_FAIL; result++)
				write_group(doctor, section, result, &out);
		buf_printf(&out, "\n%zu passed, %zu warning%s, %zu failed\n", n[CHECK_OK],
		    n[CHECK_WARN], n[CHECK_WARN] == 1 ? "" : "s", n[CHECK_FAIL]);
		command_print(&out);
		buf_fini(&out);
	}
	return n[CHECK_FAIL] == 0 ? EXIT_OK : EXIT_FAILED;
}
