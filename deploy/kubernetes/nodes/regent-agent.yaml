region: eu
controllers:
- tcp://regentd-0.regentd.regent:7410,tcp://regentd-0.regentd.regent:7411,tcp://regentd-0.regentd.regent:7412
- tcp://regentd-1.regentd.regent:7410,tcp://regentd-1.regentd.regent:7411,tcp://regentd-1.regentd.regent:7412
- tcp://regentd-2.regentd.regent:7410,tcp://regentd-2.regentd.regent:7411,tcp://regentd-2.regentd.regent:7412
pki-dir: /pki
http-address: 0.0.0.0:7420
http-tokens: /tokens/tokens
shm-dir: ''
log-format: json
