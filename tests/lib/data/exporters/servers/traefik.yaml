http:
  routers:
    checkout: {rule: Host(`checkout.example.com`), service: checkout}
    search: {rule: Host(`search.example.com`), service: search}
  services:
    checkout:
      loadBalancer:
        servers: [{url: "http://127.0.0.1:$backend"}]
        healthCheck: {path: /healthz, interval: 1s}
    search:
      loadBalancer:
        servers: [{url: "http://127.0.0.1:$backend"}]
