# A target opts in with its usual size, such as `parameters: {usual: 4}`.
package rules.unusual

warn contains "more than twice the usual size" if input.current_replicas > 2 * input.spec.parameters.usual
