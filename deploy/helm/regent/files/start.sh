#!/bin/sh
# Starts this pod's controller, and initializes its volume first if that is new.
#
# A new volume may replace a lost one. After `regentd init`, a majority of empty members would
# form a new cluster; after `regentd rejoin`, they do so only if all members are empty. Members
# beyond the first $INITIAL_REPLICAS wait until they are added.
set -eu
set -- --config /etc/regent/regentd.yaml --id "$MEMBER_ID" --pki-dir "/secrets/pki/$MEMBER_ID" "$@"
if [ -n "${NODE_NAME:-}" ]; then
	set -- "$@" --node-name "$NODE_NAME"
fi
if [ "$MEMBER_ID" -gt "$INITIAL_REPLICAS" ]; then
	setup=join last=$MEMBER_ID
elif [ "$REPLICAS" -eq 1 ]; then
	setup=init last=1
else
	setup=rejoin last=$REPLICAS
fi
id=1
while [ "$id" -le "$last" ]; do
	set -- "$@" --peers "$id=${SERVICE%%.*}-$id.$SERVICE:7414"
	id=$((id + 1))
done
if [ ! -e /var/lib/regentd/state/member ]; then
	regentd "$setup" "$@"
fi
exec regentd "$@"
