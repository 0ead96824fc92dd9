/* Advice for the fields that `regent import` does not translate. */
#include "cli/kubernetes/translation.h"

#define TRIGGER "spec.triggers*.metadata."

const struct source_advice translation_advice[] = {
	/* State that Kubernetes and KEDA maintain is not configuration. */
	{ "metadata.uid|metadata.resourceVersion|metadata.generation|metadata.selfLink|"
	  "metadata.creationTimestamp|metadata.finalizers*|"
	  "metadata.labels*scaledobject.keda.sh/name*|"
	  "metadata.annotations*kubectl.kubernetes.io/last-applied-configuration*|"
	  "metadata.annotations*autoscaling.alpha.kubernetes.io/conditions*|"
	  "metadata.annotations*autoscaling.alpha.kubernetes.io/current-metrics*",
	    NULL },
	{ "metadata.annotations*metric-config.*",
	    "configures a metrics adapter, which stops serving the metric when the HPA is deleted; "
	    "give the metric a query or scrape source first" },
	{ "metadata.labels*|metadata.annotations*",
	    "not copied; add the ones that your tools need" },
	{ "metadata.ownerReferences*",
	    "another controller owns this object and may recreate it; turn off its autoscaling "
	    "before you enforce" },

	{ "spec.pollingInterval|spec.triggers*.useCachedMetrics",
	    "not needed; Regent reads the metrics of all targets at one interval" },
	{ "spec.initialCooldownPeriod",
	    "no equivalent; settings.scale_to_zero_delay delays every step to 0 replicas" },
	{ "spec.advanced.restoreToOriginalReplicaCount",
	    "deleting a target leaves the workload at its size; turn this off before you delete "
	    "the ScaledObject, or KEDA resizes the workload" },
	{ "spec.advanced.horizontalPodAutoscalerConfig.name", "not needed; Regent creates no HPA" },
	{ "spec.scaleTargetRef.envSourceContainerName|" TRIGGER "*FromEnv",
	    "Regent does not read the workload's environment; put the value in the exporter's "
	    "configuration or in the query" },
	{ "spec.triggers*.authenticationRef*|" TRIGGER "auth*|" TRIGGER "sasl*|" TRIGGER
	  "tls|" TRIGGER "enableTLS|" TRIGGER "unsafeSsl|" TRIGGER "identityOwner|" TRIGGER
	  "username|" TRIGGER "password",
	    "credentials are not imported; give a broker's to its exporter, and those of "
	    "Prometheus to the controllers (headers= and pki= in prometheus-url)" },
	{ TRIGGER "host*|" TRIGGER "port*|" TRIGGER "address*|" TRIGGER "bootstrapServers|" TRIGGER
		  "*Endpoint|" TRIGGER "adminURL|" TRIGGER "awsRegion|" TRIGGER "namespace|" TRIGGER
		  "connection*|" TRIGGER "sentinel*",
	    "only the exporter connects to this system; if Prometheus scrapes several, add a label "
	    "to the query that selects this one" },
	{ TRIGGER "*", "not translated; adjust the metric's query if it depends on this" },

	{ "spec.*outlierDetection.interval",
	    "no equivalent; Regent evaluates circuits continuously, over settings.window" },
	{ "spec.subsets*|spec.*portLevelSettings*",
	    "one circuit covers all subsets and ports; keep this in the DestinationRule" },
	{ "spec.trafficPolicy*|spec.exportTo*|spec.workloadSelector*",
	    "no equivalent; keep this in the DestinationRule" },

	{ "*", "not translated; check whether you depend on it before you enforce" },
};
