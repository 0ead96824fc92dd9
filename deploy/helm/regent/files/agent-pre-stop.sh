#!/bin/sh
# Usage: agent-pre-stop.sh SECONDS NAMESPACE WORKLOAD EARLIER_WORKLOAD...
#
# Keeps an agent running until it is its turn in an upgrade, for at most SECONDS. WORKLOAD owns
# this pod, and has the form deployments/NAME. Its turn comes shortly after each earlier workload
# has the same image, and an updated and ready pod. A pod that is deleted for another reason does
# not wait, and neither does one that cannot read the API.
set -u
export no_proxy='*' # The pod may have proxy variables, which are not for the in-cluster API.
now=$(date +%s)
deadline=$((now + $1))
turn_at=$((now + 5))
account=/var/run/secrets/kubernetes.io/serviceaccount
host=$KUBERNETES_SERVICE_HOST
case $host in *:*) host=[$host] ;; esac
url=https://$host:$KUBERNETES_SERVICE_PORT/apis/apps/v1/namespaces/$2
own=$3
shift 3

# Sets $image, and the numbers of $updated and $ready pods, to those of the workload $1. The image
# is empty if the request fails.
get_workload() {
	read -r token <"$account/token"
	read -r image updated ready <<-END
		$(TOKEN=$token regent eval --format raw '[concat(" ", fields) |
		    workload := http.send({"method": "GET", "url": "'"$url/$1"'", "timeout": "3s",
			"headers": {"Authorization": concat(" ", ["Bearer", opa.runtime().env.TOKEN])},
			"tls_ca_cert_file": "'"$account"'/ca.crt"}).body
		    counts := {key: value | some key, value in workload.status
			workload.status.observedGeneration == workload.metadata.generation}
		    updated := object.get(counts, "updatedReplicas",
			object.get(counts, "updatedNumberScheduled", 0))
		    fields := [workload.spec.template.spec.containers[0].image,
			format_int(updated, 10), format_int(object.get(counts, "readyReplicas", 0), 10)]
		][0]')
	END
}

while [ "$now" -lt "$deadline" ] && [ "$now" -lt "$turn_at" ]; do
	get_workload "$own"
	# The pod was evicted and has a successor, or an agent on another node has had its turn.
	[ "${updated:-0}" -eq 0 ] || break
	new_image=$image
	for workload; do
		get_workload "$workload"
		if [ -n "$new_image" ] && [ -n "$image" ] &&
			[ "$image $updated $ready" != "$new_image 1 1" ]; then
			# The other agent's leases take 15 s to move here. Scaling must resume
			# before they move back, or the two pauses would add up.
			case $workload in deployments/*) delay=20 ;; *) delay=5 ;; esac
			turn_at=$(($(date +%s) + delay))
			break
		fi
	done
	sleep 1
	now=$(date +%s)
done >/dev/null 2>&1
