# Example Prometheus configuration for one host. Replace the addresses with yours.
global: {scrape_interval: 15s}
rule_files: [regent.rules.yml]
scrape_configs:
  - job_name: regentd
    static_configs: [{targets: ["127.0.0.1:7413"]}]
  - job_name: regent-agent
    static_configs: [{targets: ["127.0.0.1:7420"]}]
