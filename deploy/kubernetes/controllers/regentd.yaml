# Configuration shared by all controllers. The script `start` adds each member's
# flags.
data-dir: /var/lib/regentd/state
admin-socket: /run/regentd/admin.sock
peer-address: 0.0.0.0:7414
admin-address: 0.0.0.0:7415
agent-address: 0.0.0.0:7410
http-address: 0.0.0.0:7413
log-format: json
