# The parts of the CustomResourceDefinitions that exist only in Kubernetes. crds.c merges
# `spec` over the JSON Schema that `generated` names. After a change here or to a spec, run
#
#     regent cluster crds > deploy/helm/regent/files/crds.yaml
- names: {kind: ScalingTarget, plural: scalingtargets, singular: scalingtarget, shortNames: [rst], categories: [regent]}
  scope: Namespaced
  description: A ScalingTarget makes Regent scale a workload of the same namespace.
  generated: target
  columns:
  - {name: Kind, type: string, priority: 1, jsonPath: .spec.scaleTargetRef.kind}
  - {name: Workload, type: string, jsonPath: .spec.scaleTargetRef.name}
  - {name: Min, type: integer, jsonPath: .spec.min}
  - {name: Max, type: integer, jsonPath: .spec.max}
  - {name: Current, type: integer, jsonPath: .status.currentReplicas}
  - {name: Desired, type: integer, jsonPath: .status.desiredReplicas}
  - &mode {name: Mode, type: string, jsonPath: .spec.mode}
  - &ready {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
  - &healthy {name: Healthy, type: string, jsonPath: '.status.conditions[?(@.type=="Healthy")].status'}
  - &age {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
  - &reason {name: Reason, type: string, jsonPath: .status.reason}
  spec:
    description: the workload, and how to scale it
    required: [scaleTargetRef, max]
    x-kubernetes-validations:
    - {rule: self.min <= self.max, message: min must not exceed max}
    properties:
      scaleTargetRef:
        type: object
        description: workload to scale, which cannot be changed; any resource of this namespace with the scale subresource
        required: [name]
        x-kubernetes-validations: [{rule: self == oldSelf, message: scaleTargetRef is immutable}]
        properties:
          apiVersion: {type: string, description: API version of the workload, default: apps/v1, maxLength: 317}
          kind: {type: string, description: kind of the workload, default: Deployment, maxLength: 63, pattern: '^[A-Za-z][-A-Za-z0-9]*$'}
          name: &name {type: string, description: name of the object, maxLength: 253, pattern: &name_pattern '^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'}
      min: {default: 1}
      mode: {default: enforce}
      dependsOn:
        description: what the workload calls; NAME is a Circuit in this namespace, and KIND/NAME or NAMESPACE/KIND/NAME is a workload, such as deployment/cart
        items: {maxLength: 512, pattern: '^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/){0,2}[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'}
      ingressBackends:
        items: {pattern: '^[a-z0-9-]+([.][a-z0-9-]+)*(/rule/[0-9]+)?$'}
      callerNamespaces:
        description: other namespaces whose workloads may pass their surges to this one, and see its trouble, through dependsOn
  status:
    <<: &common_status
      observedGeneration: &generation {type: integer, format: int64, description: generation of the spec that this describes}
      reason: {type: string, description: explanation of the current state}
      conditions:
        type: array
        description: latest observations; Ready is true when the spec is in effect
        x-kubernetes-list-type: map
        x-kubernetes-list-map-keys: [type]
        items:
          type: object
          required: [type, status, reason, lastTransitionTime]
          properties:
            type: {type: string, description: name of the condition}
            status: {type: string, description: whether the condition holds, enum: ['True', 'False', Unknown]}
            reason: {type: string, description: cause as one word in CamelCase}
            message: {type: string, description: cause as a sentence}
            observedGeneration: *generation
            lastTransitionTime: {type: string, format: date-time, description: time at which the status last changed}
      problems:
        type: array
        description: current problems and notes, most severe first
        items:
          type: object
          properties:
            type: {type: string, description: name of the problem's runbook}
            severity: {type: string, description: 'critical, warning or info'}
            summary: {type: string, description: what is wrong}
            cause: {type: string, description: why}
            remedy: {type: string, description: what to do}
      omittedProblems: {type: integer, description: number of problems that do not fit the list}
    key: &key {type: string, description: key of the object in regent commands}
    bundleVersion: &bundle {type: integer, description: version of the bundle that made the last decision}
    currentReplicas: {type: integer, description: size of the workload}
    readyReplicas: {type: integer, description: ready replicas of the workload}
    desiredReplicas: {type: integer, description: size that Regent decided or recommends}
    lastScaleTime: {type: string, format: date-time, description: time of the last change of size}

- names: {kind: Circuit, plural: circuits, singular: circuit, shortNames: [rcb], categories: [regent]}
  scope: Namespaced
  description: A Circuit is a circuit breaker that all callers of a service share.
  generated: circuit
  columns:
  - {name: Service, type: string, jsonPath: .spec.service}
  - {name: State, type: string, jsonPath: .status.state}
  - *mode
  - *ready
  - *healthy
  - *age
  - *reason
  spec:
    description: the service, and when to stop calling it
    properties:
      mode: {default: enforce}
  status:
    <<: *common_status
    key: *key
    bundleVersion: *bundle
    state: {type: string, description: 'state of the breaker: closed, open or half_open'}

- names: {kind: PolicyBundle, plural: policybundles, singular: policybundle, shortNames: [rpb], categories: [regent]}
  scope: Cluster
  description: A PolicyBundle supplies the Rego policies and data of this cluster's region.
  columns:
  - {name: Version, type: integer, jsonPath: .status.version}
  - {name: Verdict, type: string, jsonPath: .status.verdict}
  - *ready
  - *healthy
  - *age
  - *reason
  spec:
    type: object
    description: source of the bundle
    x-kubernetes-validations:
    - {rule: has(self.configMap) != has(self.url), message: specify either configMap or url}
    - {rule: '!has(self.interval) || has(self.url)', message: interval needs url}
    - {rule: '!has(self.folder) || has(self.url)', message: folder needs url}
    properties:
      configMap:
        type: object
        description: ConfigMap whose keys are the files of the bundle
        required: [namespace, name]
        properties:
          namespace: {type: string, description: namespace of the ConfigMap, maxLength: 63, pattern: *name_pattern}
          name: *name
      url: {type: string, description: URL of a bundle archive, minLength: 1, maxLength: 2048}
      folder: {type: string, description: 'folder of the archive that is the bundle, such as */policies', minLength: 1, maxLength: 512}
      interval: {type: string, description: time between polls of the URL; default 60s, maxLength: 32, pattern: '^([0-9]+[smh])+$'}
  status:
    <<: *common_status
    version: &version {type: integer, description: version of the active bundle}
    digest: &digest {type: string, description: digest of the active bundle}
    step: &step {type: string, description: current step of the bundle's rollout}
    verdict: &verdict {type: string, description: 'verdict of the rollout: pending, passed, inconclusive or failed'}
    rules: &rules
      type: array
      description: rules of the active bundle; those that match nothing come first
      items:
        type: object
        properties:
          rule: {type: string, description: 'kind of the rule, such as at_least'}
          reason: {type: string, description: reason that the rule states}
          file: {type: string, description: file that defines the rule}
          line: {type: integer, description: line of the definition}
          matches: {type: integer, description: targets and circuits that the rule matches now}
          evaluated: {type: integer, description: targets and circuits for which the rule runs}
    omittedRules: &omitted_rules {type: integer, description: number of rules that do not fit the list}
    emptyScope: &empty_scope {type: boolean, description: there is no target or circuit for the rules to match}

- names: {kind: RuleSet, plural: rulesets, singular: ruleset, shortNames: [rrs], categories: [regent]}
  scope: Namespaced
  description: A RuleSet supplies Rego rules for the ScalingTargets and Circuits of its namespace.
  columns:
  - {name: Version, type: integer, jsonPath: .status.version}
  - {name: Step, type: string, priority: 1, jsonPath: .status.step}
  - {name: Verdict, type: string, priority: 1, jsonPath: .status.verdict}
  - *ready
  - *healthy
  - *age
  - *reason
  spec:
    type: object
    description: files that join those of the namespace's other RuleSets in one bundle
    required: [files]
    properties:
      files:
        type: object
        description: contents by path, such as sale.rego, sale_test.rego or sale/data.yaml
        minProperties: 1
        maxProperties: 100
        additionalProperties: {type: string}
  status:
    <<: *common_status
    acceptedGeneration: {type: integer, format: int64, description: latest generation of the spec that Regent has accepted}
    version: *version
    digest: *digest
    step: *step
    verdict: *verdict
    rules: *rules
    omittedRules: *omitted_rules
    emptyScope: *empty_scope
