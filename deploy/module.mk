# systemd units, Debian packaging, the archive, the image, and manifests for Kubernetes and Compose.
EXTRA_DIST += deploy/regent-agent.service deploy/regentd.service \
	deploy/regent-agent.sysusers deploy/regentd.sysusers \
	deploy/regent.tmpfiles deploy/archive deploy/Dockerfile \
	deploy/debian/control deploy/debian/copyright \
	deploy/debian/libregent-dev.examples \
	deploy/debian/libregent-dev.install deploy/debian/libregent1.install \
	deploy/debian/not-installed deploy/debian/regent-agent.install \
	deploy/debian/regent-agent.postrm deploy/debian/regent-agent.yaml \
	deploy/debian/regent.install deploy/debian/regentd.examples \
	deploy/debian/regentd.install deploy/debian/regentd.postrm \
	deploy/debian/regentd.yaml deploy/debian/rules deploy/debian/sbom \
	deploy/debian/regent-agent.postinst deploy/debian/regentd.postinst \
	deploy/debian/libraries deploy/debian/version-bounds
EXTRA_DIST += deploy/README.md
EXTRA_DIST += deploy/argocd deploy/helm deploy/istio # tested by tests/integration/kubernetes
EXTRA_DIST += deploy/sample-shop # tested by tests/integration/kubernetes/get_started.py
EXTRA_DIST += deploy/compose # tested by tests/integration/peers/test_compose_example.py
dist_check_SCRIPTS += deploy/check-units
TESTS += deploy/check-units
