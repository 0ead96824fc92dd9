# A service may open 60 connections to payments, and each of its containers opens `pool` of them.
package rules.payments

at_most["connections to payments"] := 60 / input.spec.parameters.pool
