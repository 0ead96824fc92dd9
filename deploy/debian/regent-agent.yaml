# Configuration of regent-agent: `regent-agent --example` prints every key with its
# default. Set id, region and controllers, then start the agent with
# `systemctl enable --now regent-agent`.
#id: node-1
#region: eu
#controllers: ['tcp://10.0.0.1:7410,tcp://10.0.0.1:7411,tcp://10.0.0.1:7412']
#pki-dir: /etc/regent/pki
