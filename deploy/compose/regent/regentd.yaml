# This is a single controller. Its state is in the volume `state`.
id: 1
peers: [1=127.0.0.1:7414]
db-max-size: 64MiB  # The default would reserve 1 GiB of disk space.

# The agent and the published port reach the controller from outside of its container, without TLS.
insecure: true
agent-address: 0.0.0.0:7410
http-address: 0.0.0.0:7413
http-tokens: /var/lib/regentd/tokens  # start.sh creates this file.
