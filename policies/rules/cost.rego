# The document costs has the limit of each team and the price of a replica, both for one hour, as in
# {"limits": {"shop": 3}, "prices": {"small": 0.05, "other": 0.4}}.
package rules.cost

prices := data.external.costs.prices

price := object.get(prices, object.get(input.labels, "size", ""), prices.other)

limit := data.external.costs.limits[input.namespace]

budget[sprintf("the hourly cost of %s", [input.namespace])] := {"max": limit, "weight": price}
