# Requires a higher trust level for records with private fields.
package record_access

default decision := false

private_fields := ["passport", "card", "secret"]

has_private if {
	some field in private_fields
	object.get(input.record, field, null) != null
}

trust := object.get(input.user.marks, "trust", 0)

needed := 3 if {
	has_private
} else := 1

decision if {
	trust >= needed
	input.operation in ["read", "export"]
	count(input.record) > 0
	count(input.record) <= 100
}

decision if {
	input.user.role == "cleaner"
	input.operation == "change"
	not has_private
}
