# The document gpus is like {"max": 12, "priorities": {"search/rank": 1}}, and a target states the
# GPUs of one replica with `parameters: {gpus: 2}`.
package rules.gpus

default priority := 0

priority := data.external.gpus.priorities[concat("/", [input.namespace, input.deployment])]

budget["the GPUs"] := {"max": data.external.gpus.max, "weight": input.spec.parameters.gpus, "priority": priority}
