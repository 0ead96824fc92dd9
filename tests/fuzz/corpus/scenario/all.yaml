all: {duration: 20s, from: 5s, to: 20s, tries: 3, retry_rejected: true, refusal: 0.1, skew: 2}
scenarios:
  a:
    about: text
    events:
      - {from: 5s, load: 0.5, ramp: 3s, capacity: 0.1, warm_up: 4s}
      - {from: 8s, to: 12s, fails: 0.5, period: 2s, instance: 2, agent: 1}
      - {from: 12s, to: 14s, hangs: true, surge: 0.5}
