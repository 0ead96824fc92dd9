# A typical Envoy ext_authz policy, which allows requests by method and path.
package envoy.authz

import input.attributes.request.http

default allow := false

allow if {
	http.method == "GET"
	input.parsed_path[0] in {"pay", "cart", "health"}
}

allow if {
	http.method == "POST"
	input.parsed_path == ["pay", "orders"]
}
