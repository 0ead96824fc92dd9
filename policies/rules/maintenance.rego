# The document maintenance is a list such as
# [{"service": "billing", "from": "2030-03-09T02:00:00Z", "until": "2030-03-09T04:00:00Z"}].
package rules.maintenance

now := time.parse_rfc3339_ns(input.time)

trip contains "planned maintenance" if {
	some window in data.external.maintenance
	window.service == input.service
	time.parse_rfc3339_ns(window.from) <= now
	now < time.parse_rfc3339_ns(window.until)
}
