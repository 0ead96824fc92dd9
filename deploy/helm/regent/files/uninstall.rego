# The requests of uninstall.sh. The set `errors` is empty if all of them succeed.
package uninstall

env := opa.runtime().env

group := "/apis/regent.example/v1alpha1"

message := "Regent was uninstalled, so this resource has no effect"

patch := {"status": {"reason": message, "problems": null, "rules": null, "conditions": [{
	"type": "Ready",
	"status": "False",
	"reason": "Uninstalled",
	"message": message,
	"lastTransitionTime": time.format([time.now_ns(), "UTC", "RFC3339"]),
}]}}

# An IPv6 address needs brackets.
host := regex.replace(env.KUBERNETES_SERVICE_HOST, `.*:.*`, "[$0]")

send(path, request) := http.send(object.union(request, {
	"url": sprintf("https://%s:%s%s", [host, env.KUBERNETES_SERVICE_PORT, path]),
	"tls_ca_cert_file": "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt",
	"timeout": "30s",
	"headers": {"Authorization": sprintf("Bearer %s", [env.TOKEN])},
}))

status_path(resource, metadata) := concat("/", parts) if {
	parts := [group, "namespaces", metadata.namespace, resource, metadata.name, "status"]
} else := concat("/", [group, resource, metadata.name, "status"])

# A tool that does not know Helm's hooks, such as kubectl apply, runs this Job at the installation.
# The agents' service account then still exists.
account := send(env.ACCOUNT_PATH, {"method": "GET"})

lists[collection] := response if {
	account.status_code == 404
	some collection in split(env.COLLECTIONS, " ")
	response := send(concat("/", [group, collection]), {
		"method": "GET",
		"headers": {"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"},
	})
}

updates[path] := response if {
	some collection, list in lists
	some item in list.body.items
	path := status_path(regex.replace(collection, `.*/`, ""), item.metadata)
	response := send(path, {
		"method": "PATCH",
		"headers": {"Content-Type": "application/merge-patch+json"},
		"body": patch,
	})
}

# A resource, or its definition, may have been deleted meanwhile.
errors contains sprintf("%s: %s", [path, response.status]) if {
	some path, response in object.union_n([{env.ACCOUNT_PATH: account}, lists, updates])
	not response.status_code in {200, 404}
}
