/* Public header of the Rego authoring tools: includes the test runner and the
 * other tools that the CLI uses. */
#pragma once

#include "rego/compile/capabilities.h"
#include "rego/format/format.h"
#include "rego/tool/ast_dump.h"
#include "rego/tool/bundle_optimizer.h"
#include "rego/tool/capabilities.h"
#include "rego/tool/coverage.h"
#include "rego/tool/eval_metrics.h"
#include "rego/tool/file_loader.h"
#include "rego/tool/partial_residual.h"
#include "rego/tool/path_abbrev.h"
#include "rego/tool/profiler.h"
#include "rego/tool/result_format.h"
#include "rego/tool/schema_loader.h"
#include "rego/tool/test_runner.h"
#include "rego/tool/text_table.h"
#include "rego/tool/timing_stats.h"
#include "rego/tool/trace.h"
#include "value/yaml/yaml.h"
