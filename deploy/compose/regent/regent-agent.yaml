id: docker-host
region: local
controllers: [controller]

plugins:
- name: docker
  command: [/opt/regent-plugins/bin/regent-plugin-docker]
  namespaces: [example]

# The other containers check circuits at http://agent:7420, without TLS or a token.
insecure: true
http-address: 0.0.0.0:7420
http-hosts: [agent]
