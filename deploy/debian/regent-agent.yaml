# Configuration of regent-agent: `regent-agent --example` prints every key with its
# default. Set id, region and controllers, then start the agent with
# `systemctl enable --now regent-agent`.
#id: node-1
#region: eu
#controllers: [10.0.0.1, 10.0.0.2, 10.0.0.3]
#pki-dir: /etc/regent/pki
