# Scrapes controllers and agents of one machine; put your own addresses.
global: {scrape_interval: 15s}
rule_files: [regent.rules.yml]
scrape_configs:
  - job_name: regentd
    static_configs: [{targets: ["127.0.0.1:7413"]}]
  - job_name: regent-agent
    static_configs: [{targets: ["127.0.0.1:7420"]}]
