/* The annotation with which a KEDA ScaledObject leaves its workload to Regent.
 *
 * KEDA takes any value that is not a boolean as true. It then stops its scale loop and deletes
 * its HPA, but keeps serving the metrics. A value of its own distinguishes this from a pause
 * with which a person wants to keep the size. */
#pragma once

#define KEDA_PAUSED "autoscaling.keda.sh/paused"
#define KEDA_PAUSED_FOR_REGENT "regent"
#define KEDA_HANDOVER KEDA_PAUSED "=" KEDA_PAUSED_FOR_REGENT
