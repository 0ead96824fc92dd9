# Allows virtual machines with an approved size, location and labels.
package vm_config

default decision := false

sizes := ["small-1", "small-2", "medium-2", "medium-4", "large-8", "compute-4"]

locations := ["eu-north", "eu-west", "us-east", "asia-south"]

decision if {
	input.operation == "machines/write"
	input.machine.hardware.size in sizes
	input.machine.place in locations
	input.machine.login.password == null
	count(input.machine.labels) > 0
	input.machine.labels.stage in ["test", "trial", "live"]
}
