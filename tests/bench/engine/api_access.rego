# Allows recently authenticated callers to read under certain path prefixes.
package api_access

default decision := false

open_paths := ["/shop/v1/", "/shop/v2/", "/status/"]

decision if {
	input.request.method in {"GET", "HEAD"}
	input.caller.signed_in
	input.now - input.caller.since < 43200000000000
	some path in open_paths
	startswith(input.request.path, path)
}
