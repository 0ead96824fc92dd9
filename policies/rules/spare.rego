# A target opts in with `parameters: {spare: 2}`.
package rules.spare

needs["spare replicas"] := input.need + input.spec.parameters.spare
