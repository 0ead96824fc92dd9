# The document database is like {"connections": 200}, and `pool` is what one replica opens.
package rules.database

at_most["database connections"] := floor(data.external.database.connections / input.spec.parameters.pool)
