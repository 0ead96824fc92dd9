/* The command that prints the built-in scaling policy. */
#include "cli/core/command.h"
#include "rego/rego.h"

static const struct option default_policy_table[] = { { 0 } };

/* Prints the module under the package `scaling`, so that a copy in a bundle
 * replaces the built-in policy. */
static enum exit_code
default_policy_run(const struct call *call)
{
	const struct str text = rego_default_policy.text;
	const struct str package = STR("\npackage " REGO_DEFAULT_POLICY_PACKAGE);
	size_t at = (size_t)str_find(text, package, 0);
	struct buf out = { 0 };

	UNUSED(call);
	buf_add(&out, text.p, at);
	buf_add_c(&out, "\npackage scaling");
	buf_add(&out, text.p + at + package.len, text.len - at - package.len);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

const struct command command_policy_default = {
	.name = "policy default",
	.arguments = "",
	.summary = "Print the built-in scaling policy",
	.about =
	    "Prints the Rego policy that computes a target's need from the goals in its spec. "
	    "The rules of a bundle add to it: see regent help cookbook. To replace it, edit a copy "
	    "and push it in a bundle.",
	.options = default_policy_table,
	.run = default_policy_run,
};
