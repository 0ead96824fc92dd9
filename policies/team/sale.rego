# The team's own document sale is {"active": true} during a sale.
package rules.sale

at_least["the sale"] := 15 if {
	input.deployment == "web"
	data.external.sale.active == true
}
