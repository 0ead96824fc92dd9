/* Generates a daemon's --help text, example configuration file and man page
 * from its key table. */
#include <stdio.h>

#include "daemon/daemon.h"
#include "base/version.h"
#include "daemon/config_help.h"

static const char *
reload_label(const struct config_key *key)
{
	return key->reloadable ? " Reloadable." : "";
}

/* Appends the common keys, and then `heading` and the advanced ones. */
static void
add_keys(const struct config_program *program, const char *heading,
    void (*add_key)(const struct config_key *key, struct buf *out), struct buf *out)
{
	for (const struct config_key *key = program->keys; key->name != NULL; key++)
		if (key->common)
			add_key(key, out);
	buf_add_c(out, heading);
	for (const struct config_key *key = program->keys; key->name != NULL; key++)
		if (!key->common)
			add_key(key, out);
}

static void
add_help_key(const struct config_key *key, struct buf *out)
{
	buf_printf(out, "  --%-24s %s%s", key->name, key->help, reload_label(key));
	if (key->default_value != NULL && key->default_value[0] != '\0')
		buf_printf(out, " [%s]", key->default_value);
	buf_add_byte(out, '\n');
}

static void
add_help(const struct config_program *program, struct buf *out)
{
	buf_printf(out, "%s: %s\n\nUsage: %s", program->name, program->summary, program->name);
	for (const char *const *name = program->subcommands; name != NULL && *name != NULL; name++)
		buf_printf(out, "%s%s", name == program->subcommands ? " [" : "|", *name);
	buf_printf(out, "%s [--config FILE] [--KEY VALUE]...\n\n",
	    program->subcommands == NULL ? "" : "]");
	buf_add_c(out,
	    "  --check                    Validate the configuration and exit.\n"
	    "  --config FILE              Read the keys from a YAML file.\n"
	    "  --example                  Print a commented configuration file.\n"
	    "  --version                  Print the version.\n\nKeys:\n");
	add_keys(program, "\nAdvanced keys:\n", add_help_key, out);
}

static void
add_example_key(const struct config_key *key, struct buf *out)
{
	const char *value = key->default_value != NULL ? key->default_value :
	    key->example != NULL		       ? key->example :
							 "";

	buf_printf(out, "\n# %s%s\n#%s:", key->help, reload_label(key), key->name);
	if (key->type == CONFIG_TREE)
		buf_printf(out, "\n%s", value);
	else if (key->type == CONFIG_TEXTS || key->type == CONFIG_WORDS)
		buf_printf(out, " [%s]\n", value);
	else
		buf_printf(out, "%s%s\n", value[0] == '\0' ? "" : " ", value);
}

void
config_example(const struct config_program *program, struct buf *out)
{
	buf_printf(out,
	    "# Configuration of %s. Every key is also a flag (--KEY VALUE), which\n# overrides "
	    "this file. Commented-out "
	    "values are the defaults, or examples for\n# keys that have no "
	    "default. Durations and sizes take a unit, such as 30s or 4GiB.\n"
	    "# Relative paths start at this file's directory. SIGHUP applies reloadable keys.\n",
	    program->name);
	add_keys(program, "\n# -- Advanced keys, which a normal installation does not need --\n",
	    add_example_key, out);
}

/* Appends text as roff, escaping backslashes and hyphens. */
static void
add_roff(struct buf *out, const char *text)
{
	for (; *text != '\0'; text++) {
		if (*text == '\\' || *text == '-')
			buf_add_byte(out, '\\');
		buf_add_byte(out, *text);
	}
}

/* Appends the LIMITS section from base/resource_limits.def. */
static void
add_limits(struct buf *out)
{
	static const struct {
		long long value;
		const char *unit, *description, *rationale;
	} limits[] = {
#define LIMIT(ident, value, unit, report, description, rationale) \
	{ value, unit, description, rationale },
#include "base/resource_limits.def"
#undef LIMIT
	};

	buf_add_c(out,
	    ".SH LIMITS\nThese limits bound the resources that "
	    "agents, applications and unauthenticated clients can consume.\n");
	for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
		buf_printf(out, ".TP\n.B %lld %s\n", limits[i].value, limits[i].unit);
		add_roff(out, limits[i].description);
		buf_add_c(out, ". ");
		add_roff(out, limits[i].rationale);
		buf_add_c(out, ".\n");
	}
}

static void
add_sections(const struct config_section *section, struct buf *out)
{
	for (; section != NULL && section->title != NULL; section++) {
		buf_printf(out, ".SH %s\n", section->title);
		add_roff(out, section->text);
		buf_add_byte(out, '\n');
		if (section->example == NULL)
			continue;
		buf_add_c(out, ".PP\n.nf\n");
		add_roff(out, section->example);
		buf_add_c(out, ".fi\n");
	}
}

static void
add_roff_key(const struct config_key *key, struct buf *out)
{
	buf_add_c(out, ".TP\n.B ");
	add_roff(out, key->name);
	buf_add_byte(out, '\n');
	add_roff(out, key->help);
	buf_add_c(out, reload_label(key));
	if (key->default_value != NULL && key->default_value[0] != '\0') {
		buf_add_c(out, " Default: ");
		add_roff(out, key->default_value);
		buf_add_byte(out, '.');
	}
	buf_add_byte(out, '\n');
}

void
config_manual(const struct config_program *program, struct buf *out)
{
	buf_printf(out, ".TH %s 8 \"\" \"Regent %s\"\n.SH NAME\n%s \\- ", program->name,
	    program_version(), program->name);
	add_roff(out, program->summary);
	buf_printf(out, "\n.SH SYNOPSIS\n.B %s\n", program->name);
	for (const char *const *name = program->subcommands; name != NULL && *name != NULL; name++)
		buf_printf(out, "%s\\fB%s\\fR%s", name == program->subcommands ? "[" : "|", *name,
		    name[1] == NULL ? "]\n" : "");
	buf_add_c(out,
	    "[\\fB\\-\\-config\\fR \\fIFILE\\fR] [\\fB\\-\\-\\fIKEY\\fR \\fIVALUE\\fR]...\n");
	if (program->about != NULL) {
		buf_add_c(out, ".SH DESCRIPTION\n");
		add_roff(out, program->about);
		buf_add_byte(out, '\n');
	}
	buf_add_c(out,
	    ".SH CONFIGURATION\nSet each key in the YAML file given "
	    "by \\fB\\-\\-config\\fR, or as a flag, which overrides the file. Durations and sizes "
	    "take a unit, such as 30s or 4GiB. \\fB\\-\\-example\\fR prints a commented file, and "
	    "\\fB\\-\\-check\\fR validates the configuration without starting. Relative paths in "
	    "the file start at its directory. SIGHUP applies the reloadable keys, and logs the "
	    "changed keys that need a restart.\n");
	add_keys(program, ".SS Advanced keys\n", add_roff_key, out);
	add_sections(program->sections, out);
	if (program->limits)
		add_limits(out);
	buf_add_c(out, ".SH SEE ALSO\n.BR regent (1)\n");
}

static void
show_text(const struct config_program *program,
    void (*generate)(const struct config_program *program, struct buf *out))
{
	struct buf out = { 0 };

	generate(program, &out);
	fputs(buf_cstr(&out), stdout);
	buf_fini(&out);
}

bool
config_show(const struct config_program *program, int argc, char **argv)
{
	int i;

	for (i = 1; i < argc; i++) {
		if (strcmp(argv[i], "--help") == 0) {
			show_text(program, add_help);
			return true;
		}
		if (strcmp(argv[i], "--version") == 0) {
			printf("%s %s\n", program->name, program_version());
			return true;
		}
		if (strcmp(argv[i], "--example") == 0) {
			show_text(program, config_example);
			return true;
		}
		if (strcmp(argv[i], "--man") == 0) {
			show_text(program, config_manual);
			return true;
		}
	}
	return false;
}
