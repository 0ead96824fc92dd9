/* What each cluster format has added (format.h). The first format has no entries.
 *
 * A name is a path into a command, a spec or a bundle. Lists are skipped, `*` stands for any key,
 * `=` names a value of the field, `~` a text that its value contains, and `!` a field that it
 * lacks. `>` is followed by a length that the name in a key exceeds. A later release could have
 * these entries:
 *
 *   { 3, "command.drain_target" },                  a command (storage/state/command.def)
 *   { 3, "command.decide.rows.confidence" },        an argument, or a field inside one
 *   { 3, "target.metrics.weight" },                 a field of a spec (row/spec_fields.h)
 *   { 3, "target.mode=suggest" },                   a value of such a field
 *   { 3, "target.settings.scale_down.grace" },      a setting, in a spec or in a bundle
 *   { 3, "circuit.retries.hedge" },                 a call setting
 *   { 3, "rollout.max_cost_percent" },              a rollout rule
 *   { 3, "bundle.groups" },                         a key of data.regent
 *   { 3, "rego.time.iso_week" },                    a built-in function
 *   { 3, "rego.input.metrics.headroom" },           a field of a policy's input
 *   { 3, "rego.regent.scaling.safe_floor" },        a rule of the built-in policy
 *
 * tests/system/test_formats.py fails if the tables of the source have a name that is neither in the
 * first format nor listed here. tests/system/next_version replaces this file. */
#include "api/format.h"

const struct format_addition format_additions[] = {
	{ 2, "target.settings.missing_metric_timeout=auto" },
	/* Format 1 refuses to restore a backup with a dot in the name of a back end. */
	{ 2, "target.ingress_backends~." },
	{ 2, "command.push_bundle.unchanged" },
	{ 2, "command.push_bundle.duplicates" },
	{ 2, "command.push_bundle.applied" },
	{ 2, "command.delete_bundle.applied" },
	{ 2, "command.put_data.applied" },
	{ 2, "command.delete_data.applied" },
	{ 2, "command.put_target.applied" },
	{ 2, "command.put_circuit.applied" },
	{ 2, "command.restore_backup.recreate" },
	/* The first is the object of any command. */
	{ 2, "object.key>63" },
	{ 2, "target.depends_on>63" },
	{ 2, "command.decide.rows.status.keeps_replicas" },
	{ 2, "command.decide.rows.status.parked" },
	{ 2, "command.put_target.parked" },
	{ 2, "command.override_target.parked" },
	{ 2, "command.release_target.parked" },
	{ 2, "target!max" }, /* A dependency that Regent does not scale. */
	{ 2, "rego.input.slow_dependencies" },
	{ 2, "rego.regent.scaling.cpu_goals" },
	{ 2, "rego.regent.scaling.cpu_surge_goals" },
	{ 2, "target.settings.replace_broken_replicas" },
	{ 0, NULL },
};
