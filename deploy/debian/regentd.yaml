# Configuration of regentd: `regentd --example` prints every key with its default.
# `regent cluster bootstrap` writes this file and the certificates. Otherwise set id
# and peers, run `regentd init --config FILE`, then `systemctl enable --now regentd`.
#id: 1
#peers: [1=10.0.0.1:7414, 2=10.0.0.2:7414, 3=10.0.0.3:7414]
#pki-dir: /etc/regent/pki
#agent-address: 10.0.0.1:7410
