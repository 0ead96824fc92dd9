# Regent scales the containers of a sample shop, and protects the shop's calls to a payment service.
# README.md is the tour, and says what to change for your own service.
#
#   load -> proxy -> shop (2 to 8 containers) -> payments
name: regent-example

services:
  # The controller makes the decisions, and serves the dashboard.
  controller:
    image: regent:0.1.0-plugins
    pull_policy: never
    build: {context: ../.., dockerfile: deploy/Dockerfile, target: plugins}
    entrypoint: [sh, start.sh]
    working_dir: /etc/regent
    environment: {PROJECT: "${COMPOSE_PROJECT_NAME}"}
    volumes: [./regent:/etc/regent:ro, state:/var/lib/regentd]
    ports: ["127.0.0.1:7413:7413"]
    init: true

  # The agent adds and removes containers, and tells the shop whether it may call payments.
  agent:
    image: regent:0.1.0-plugins
    pull_policy: never
    entrypoint: [regent-agent, --config, /etc/regent/regent-agent.yaml]
    user: "0"  # The agent runs as root, because the group of Docker's socket differs between hosts.
    volumes: [./regent:/etc/regent:ro, /var/run/docker.sock:/var/run/docker.sock]
    init: true
    # Compose stops the agent before these services, so it never replaces what Compose removes.
    depends_on: [controller, shop]

  # Prometheus collects the rate and the duration of the calls from the proxy.
  prometheus:
    image: prom/prometheus:v3.5.0
    volumes: [./prometheus.yml:/etc/prometheus/prometheus.yml:ro]
    tmpfs: ["/prometheus:uid=65534"]  # The image would otherwise leave a volume behind.
    attach: false

  # Traefik distributes the calls over the healthy containers of the shop.
  proxy:
    image: traefik:v3.7
    command:
    - --providers.docker.constraints=Label(`com.docker.compose.project`, `${COMPOSE_PROJECT_NAME}`)
    - --providers.docker.exposedByDefault=false
    - --metrics.prometheus.buckets=0.1,0.25,0.5,1,2,5  # The target's SLO must be one of these.
    volumes: [/var/run/docker.sock:/var/run/docker.sock:ro]
    ports: ["127.0.0.1:8000:80"]

  # This is the service that Regent scales.
  shop:
    image: python:3.13-slim
    command: [python3, /app/shop.py]
    volumes: [./sample:/app:ro]
    scale: 2
    init: true
    labels:
      traefik.enable: "true"
      traefik.http.routers.shop.rule: PathPrefix(`/`)
      traefik.http.services.shop.loadbalancer.server.port: "8000"
      # Regent runs this command before it removes a container. The health check then fails, the
      # proxy stops using the container, and no call is lost.
      regent.example/pre-stop: touch /dev/shm/draining
    healthcheck:
      test: >-
        test ! -e /dev/shm/draining &&
        python3 -c 'import socket; socket.create_connection(("127.0.0.1", 8000))'
      interval: 3s
      retries: 2

  payments:
    image: python:3.13-slim
    command: [python3, /app/payments.py]
    volumes: [./sample:/app:ro]
    init: true

  # The load generator raises and lowers the load, and causes an outage of payments.
  load:
    image: python:3.13-slim
    command: [python3, -u, /app/load.py]
    volumes: [./sample:/app:ro]
    init: true
    depends_on: [agent, payments, prometheus, proxy]

volumes:
  state:  # It keeps the policy's versions, the history and your overrides.
