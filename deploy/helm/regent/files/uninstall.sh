#!/bin/sh
# Marks the custom resources as not ready once the release is uninstalled. The agents cannot do
# that, because Helm deletes their permissions before their pods stop.
#
# Usage: uninstall.sh AGENT_ACCOUNT_PATH COLLECTION...
# A collection is a path such as circuits or namespaces/shop/circuits.
set -u
export ACCOUNT_PATH="$1"
shift
export COLLECTIONS="$*"
export no_proxy='*' # The pod may have proxy variables, which are not for the in-cluster API.
read -r TOKEN </var/run/secrets/kubernetes.io/serviceaccount/token
export TOKEN
exec regent eval --data /etc/regent/uninstall.rego --strict-builtin-errors --fail-defined \
	--format raw 'data.uninstall.errors[_]'
