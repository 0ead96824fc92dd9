# This runs only for the namespace shop. The document sale is {"active": true} during a sale.
package teams.shop.sale

at_least["the sale"] := 15 if {
	input.deployment == "web"
	data.external.sale.active == true
}
