scrape_configs:
- job_name: traefik
  scrape_interval: 2s  # The default of one minute is too slow for a tour of three minutes.
  static_configs: [{targets: ["proxy:8080"]}]
