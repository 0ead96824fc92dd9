# Validates a storage account's settings. Exercises many field comparisons.
package storage_config

default decision := false

decision if {
	input.operation == "accounts/write"
	input.account.settings.https_only == true
	input.account.settings.tls == "1.3"
	input.account.settings.encryption.files.enabled == true
	input.account.settings.encryption.keys == "own"
	input.account.settings.public == false
	input.account.settings.network.otherwise == "deny"
	count(input.account.settings.network.addresses) > 0
}
