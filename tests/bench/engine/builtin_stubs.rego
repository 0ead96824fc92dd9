# Stubs for the custom built-in functions that third-party policy libraries call, so
# that every engine can run their tests.
package stubs

last(list) := list[count(list) - 1]

parse_module(file, text) := rego.parse_module(file, text)

is_formatted(_, _) := true

new(message, _) := {"msg": message}

is_managed(_) := true

is_public(cidr) if every network in ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"] {
	not net.cidr_contains(network, cidr)
}

count_addresses(cidr) := bits.lsh(1, 32 - to_number(split(cidr, "/")[1]))
