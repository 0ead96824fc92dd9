# Benchmarks a join of two collections and a group-by with aggregation.
package rows

joined := {order.n: customer.name |
	some order in input.orders
	some customer in input.customers
	order.customer == customer.id
}

services := {call.service | some call in input.calls}

grouped[service] := sum(times) if {
	some service in services
	times := [call.ms | some call in input.calls; call.service == service]
}
