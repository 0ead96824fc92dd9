id: scaler
region: eu
controllers:
- regentd-0.regentd.regent
- regentd-1.regentd.regent
- regentd-2.regentd.regent
pki-dir: /pki
kubernetes: true
http-address: 0.0.0.0:7420
shm-dir: ''
log-format: json
