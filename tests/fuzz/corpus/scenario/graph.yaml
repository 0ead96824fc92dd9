scenarios:
  a:
    workers: 4
    tries: 2
    services:
      web:
        load: 20
        parallel: true
        calls: {cart: 0.5, db: 2}
        events: [{from: 5s, load: 3, call_duration: 1ms}, {from: 9s, fan_out: 2}]
        target: {min: 1, max: 9, depends_on: [cart]}
      cart: {calls: {db: 1, web: 0.1}, events: [{fails: 0.5}], target: {}}
      db: {instances: 1, events: [{from: 9s, capacity: 0}]}
