apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: ledger-rule}
spec:
  host: ledger.bank.svc.cluster.local
  trafficPolicy:
    connectionPool: {tcp: {maxConnections: 20}}
    portLevelSettings:
    - port: {number: 80}
      outlierDetection: {consecutive5xxErrors: 0, consecutiveGatewayErrors: 3, baseEjectionTime: 1m30s, interval: 5s}
