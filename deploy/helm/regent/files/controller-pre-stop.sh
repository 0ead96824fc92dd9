#!/bin/sh
# Usage: controller-pre-stop.sh SECONDS
#
# Delays a controller's termination until it is its turn, for at most SECONDS. An upgrade
# terminates the pods of all members at once. Member N proceeds when all members have been
# healthy for 5 * (N - 1) seconds, so the restart of a lower member makes it wait again.
set -u
now=$(date +%s)
deadline=$((now + $1))
healthy_since=$now
quorum_at=$now
while [ "$now" -lt "$deadline" ]; do
	if regent cluster status --timeout 5s; then
		[ $((now - healthy_since)) -lt $((5 * (MEMBER_ID - 1))) ] || break
		quorum_at=$now
	else
		status=$?
		healthy_since=$(date +%s)
		# Exit status 1 means that there is a leader, but a member is unhealthy.
		if [ "$status" -eq 1 ]; then
			quorum_at=$now
		fi
	fi
	# Waiting protects nothing without a quorum, or once the Service is uninstalled.
	[ $((now - quorum_at)) -lt 30 ] || break
	getent hosts "$SERVICE" || break
	sleep 1
	now=$(date +%s)
done >/dev/null 2>&1
