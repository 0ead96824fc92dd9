# Argo CD health checks for Regent's custom resources. Add them with:
#
#     kubectl -n argocd patch configmap argocd-cm --patch-file deploy/argocd/argocd-cm.yaml
data:
  resource.customizations.health.regent.example_ScalingTarget: &health |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    if conditions.Ready == nil or status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for Regent to sync the spec"}
    end

    -- The first rule that matches decides.
    local rules = {
      {type = "Ready", reason = "RollingOut", health = "Progressing"},
      {type = "Ready", reason = "RolloutInconclusive", health = "Suspended"},
      {type = "Ready", status = "False", health = "Degraded"},
      {type = "Ready", status = "Unknown", health = "Degraded"},
      {type = "Paused", status = "True", health = "Suspended"},
    }
    for _, rule in ipairs(rules) do
      local condition = conditions[rule.type]
      if condition and (condition.status == rule.status or condition.reason == rule.reason) then
        return {status = rule.health, message = condition.message}
      end
    end
    -- Other problems, such as a warning or a high load, are no fault of the manifest. A target
    -- that only observes cannot harm its application.
    local faults = {metrics_lost = true, query_failing = true, policy_failing = true}
    for _, problem in ipairs(status.problems or {}) do
      if faults[problem.type] and obj.spec.mode ~= "observe" then
        return {status = "Degraded", message = problem.summary .. ". " .. problem.cause}
      end
    end
    return {status = "Healthy", message = status.reason or conditions.Ready.message}
  resource.customizations.health.regent.example_Circuit: *health
  resource.customizations.health.regent.example_PolicyBundle: *health
  resource.customizations.health.regent.example_RuleSet: *health
