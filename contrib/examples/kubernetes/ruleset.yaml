# The rules of a team. They apply to the ScalingTargets and Circuits of the namespace in which
# you create this resource. `kubectl get rulesets` shows whether they compile and pass their tests.
apiVersion: regent.example/v1alpha1
kind: RuleSet
metadata:
  name: sale
spec:
  files:
    sale.rego: |
      package rules.sale

      at_least["the sale"] := data.sale.replicas if input.labels.sale == "yes"
    sale_test.rego: |
      package rules.sale_test

      import data.rules.sale

      test_other_targets_have_no_floor if count(sale.at_least) == 0 with input.labels as {}
    sale/data.yaml: |
      replicas: 6
