# The document services/critical is a list such as ["shop/checkout"].
package rules.critical_list

at_least["on the list of critical services"] := 6 if {
	concat("/", [input.namespace, input.deployment]) in data.external.services.critical
}
