#!/bin/sh
# Starts this pod's controller, and initializes its volume first if that is new.
# The first $INITIAL_REPLICAS members founded the cluster, and their addresses determine
# its ID. Later members must join it, or they could form a second one.
set -eu
set -- --config /etc/regent/regentd.yaml --id "$MEMBER_ID" "$@"
id=1
while [ "$id" -le "$INITIAL_REPLICAS" ] || [ "$id" -le "$MEMBER_ID" ]; do
	set -- "$@" --peers "$id=${SERVICE%%.*}-$id-0.$SERVICE:7414"
	id=$((id + 1))
done
if [ ! -e /var/lib/regentd/state/member ]; then
	if [ "$MEMBER_ID" -le "$INITIAL_REPLICAS" ]; then
		regentd init "$@"
	else
		regentd join "$@"
	fi
fi
exec regentd "$@"
