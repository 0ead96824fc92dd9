circuits:
  local/example/circuit/payments: {service: payments}
