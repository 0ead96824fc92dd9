# The policy library, with its tests and the data of each region.
EXTRA_DIST += \
	policies/README.md \
	policies/business_hours/business_hours.rego \
	policies/business_hours/business_hours_pipeline_test.rego \
	policies/business_hours/business_hours_test.rego \
	policies/circuit_breaker/circuit_breaker.rego \
	policies/circuit_breaker/circuit_breaker_pipeline_test.rego \
	policies/circuit_breaker/circuit_breaker_test.rego \
	policies/dependencies/dependencies.rego \
	policies/dependencies/dependencies_pipeline_test.rego \
	policies/dependencies/dependencies_test.rego \
	policies/latency_slo/latency_slo.rego \
	policies/latency_slo/latency_slo_pipeline_test.rego \
	policies/latency_slo/latency_slo_test.rego \
	policies/lib/thresholds.rego \
	policies/lib/thresholds_test.rego \
	policies/queue_depth/queue_depth.rego \
	policies/queue_depth/queue_depth_pipeline_test.rego \
	policies/queue_depth/queue_depth_test.rego \
	policies/recovery/recovery.rego \
	policies/recovery/recovery_pipeline_test.rego \
	policies/recovery/recovery_test.rego \
	policies/regions/eu/.manifest \
	policies/regions/eu/data.json \
	policies/regions/regions_test.rego \
	policies/regions/us/.manifest \
	policies/regions/us/data.json \
	policies/scaling/scaling.rego \
	policies/scaling/scaling_pipeline_test.rego \
	policies/scaling/scaling_test.rego \
	policies/scenarios/troubles.yaml \
	policies/tracking/tracking.rego \
	policies/tracking/tracking_pipeline_test.rego \
	policies/tracking/tracking_test.rego \
	policies/zones/zones.rego \
	policies/zones/zones_pipeline_test.rego \
	policies/zones/zones_test.rego
