# The document database is like {"connections": 200}, and `pool` is what one replica opens.
package rules.database

budget["database connections"] := {"max": data.external.database.connections, "weight": input.spec.parameters.pool}
