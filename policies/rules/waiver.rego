# The document quota is like
# {"max_replicas": 10, "waived_until": {"shop/search": "2030-07-01T00:00:00Z"}}.
package rules.waiver

waived if {
	until := data.external.quota.waived_until[concat("/", [input.namespace, input.deployment])]
	time.parse_rfc3339_ns(input.time) < time.parse_rfc3339_ns(until)
}

at_most["the quota, unless it is waived"] := data.external.quota.max_replicas if not waived
