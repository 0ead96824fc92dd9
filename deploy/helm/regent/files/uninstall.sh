#!/bin/sh
# Marks the custom resources as not ready once the release is uninstalled. The agents cannot do
# that, because Helm deletes their permissions before their pods stop.
#
# Usage: uninstall.sh AGENT_ACCOUNT COLLECTION...
# A collection is a path such as circuits or namespaces/shop/circuits.
set -eu

credentials=/var/run/secrets/kubernetes.io/serviceaccount
case $KUBERNETES_SERVICE_HOST in
*:*) server="https://[$KUBERNETES_SERVICE_HOST]:$KUBERNETES_SERVICE_PORT" ;;
*) server="https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT" ;;
esac
group=$server/apis/regent.example/v1alpha1

# Sends a request to each URL, and prints the status codes. The token goes through a file, because
# other users of the node can read a process's arguments.
request() {
	curl --silent --show-error --globoff --noproxy '*' --retry 3 --max-time 30 \
		--cacert $credentials/ca.crt --header @/tmp/authorization \
		--write-out '%{http_code}\n' "$@"
}

# Fails if a request has failed. A resource, or its definition, may have been deleted meanwhile.
check_codes() {
	if grep -v -e 200 -e 404 /tmp/codes; then
		echo "The API server has refused to $1." >&2
		exit 1
	fi
}

# Turns the list in /tmp/list into a configuration of curl with the status of each resource. In
# the indented JSON, only the items' metadata is at this depth, and the UID follows the names.
status_urls() {
	sed -nE 's/^ {8}"(name|namespace|uid)": "(.*)",?$/\1 \2/p' /tmp/list |
		while read -r field value; do
			case $field in
			name) path=$1/$value ;;
			namespace) path=namespaces/$value/$path ;;
			uid) printf 'url = "%s"\noutput = /dev/null\n' "$group/$path/status" ;;
			esac
		done
}

echo "Authorization: Bearer $(cat $credentials/token)" >/tmp/authorization

# A tool that does not know Helm's hooks, such as kubectl apply, runs this at the installation.
account=$server/api/v1/namespaces/$(cat $credentials/namespace)/serviceaccounts/$1
request --output /dev/null "$account" >/tmp/codes
check_codes "read the agents' service account"
if grep -q 200 /tmp/codes; then
	echo "Regent is still installed."
	exit 0
fi
shift

message="Regent was uninstalled, so this resource has no effect"
cat >/tmp/patch <<EOF
{"status": {"reason": "$message", "conditions": [{
  "type": "Ready", "status": "False", "reason": "Uninstalled", "message": "$message",
  "lastTransitionTime": "$(date -u +%Y-%m-%dT%H:%M:%SZ)"}]}}
EOF

for collection; do
	request --output /tmp/list "$group/$collection?pretty=true" >/tmp/codes \
		--header 'Accept: application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1'
	check_codes "list $collection"
	status_urls "${collection##*/}" >/tmp/urls
	[ -s /tmp/urls ] || continue
	request --request PATCH --header 'Content-Type: application/merge-patch+json' \
		--data @/tmp/patch --config /tmp/urls >/tmp/codes
	check_codes "update $collection"
done
