#!/bin/sh
# Starts this pod's controller, and initializes its volume first if that is new.
# $PEERS lists all members as ID=HOST:PORT, and the first $INITIAL_REPLICAS of them
# founded the cluster. Later members must join it, or they could form a second one.
set -eu
set -- --config /etc/regent/regentd.yaml --id "$MEMBER_ID" "$@"
for peer in $PEERS; do
	if [ "${peer%%=*}" -le "$INITIAL_REPLICAS" ] || [ "${peer%%=*}" -le "$MEMBER_ID" ]; then
		set -- "$@" --peers "$peer"
	fi
done
if [ ! -e /var/lib/regentd/state/member ]; then
	if [ "$MEMBER_ID" -le "$INITIAL_REPLICAS" ]; then
		regentd init "$@"
	else
		regentd join "$@"
	fi
fi
exec regentd "$@"
