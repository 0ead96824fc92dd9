# Allows recently registered programs and key administrators to read secrets.
package secret_access

default decision := false

read_operations := ["keys/read", "secrets/read", "certificates/read"]

administrators := ["ops@example.org", "security@example.org"]

decision if {
	input.operation in read_operations
	input.caller.kind == "program"
	input.caller.id != ""
	input.vault.settings.soft_delete == true
	input.vault.settings.purge_protection == true
	input.now - input.caller.registered < 31536000000000000
}

decision if {
	input.operation in read_operations
	input.caller.kind == "person"
	input.caller.mail in administrators
	input.vault.settings.soft_delete == true
}
