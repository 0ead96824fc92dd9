# The document platform is like {"max_replicas": 10}.
package rules.platform

at_most["the platform's limit"] := data.external.platform.max_replicas
