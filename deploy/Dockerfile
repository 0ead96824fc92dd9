# The container image, with regent, regentd and regent-agent, for amd64 and arm64. Build it in
# the root of the repository. The Helm chart uses the second tag by default.
#
#	docker build -f deploy/Dockerfile -t regent -t regent:0.1.0 .
#	docker run --rm -p 127.0.0.1:7413:7413 regent demo
#
# The target `plugins` adds the plugins for AWS, Nomad, Docker and Datadog.
# `regent help install` shows how to run the daemons.
#
# The chart's scripts need only sh.

# Debian 12 or 13. The packages depend on the libraries of the release that built them.
ARG BASE=debian:trixie-slim

# Debian has neither GCC 16 nor Python 3.15. contrib/toolchains takes them from conda-forge.
FROM ${BASE} AS toolchains
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates
COPY --from=docker.io/mambaorg/micromamba:2-debian13-slim /bin/micromamba /usr/local/bin/
WORKDIR /src
COPY contrib/toolchains contrib/
COPY contrib/lib/conda.sh contrib/lib/toolchains.sh contrib/lib/
COPY tests/lockfiles/toolchain-* tests/lockfiles/

FROM toolchains AS python
RUN contrib/toolchains /opt/python python

FROM toolchains AS build
COPY contrib/setup contrib/setup
RUN contrib/toolchains /usr/local gcc && contrib/setup --build build-essential debhelper
COPY . .
ARG CFLAGS
RUN contrib/deb

# Packages, unlike copied files, let a scanner find the versions of the libraries. The base image has
# some of them already, without the updates since its publication.
FROM ${BASE} AS runtime
COPY --from=build /src/build/deb/regent*.deb /tmp/
RUN apt-get update && \
    apt-get upgrade -y && \
    apt-get install -y --no-install-recommends systemd-standalone-sysusers \
        ca-certificates curl tzdata /tmp/regent*.deb && \
    rm -rf /tmp/*.deb /var/lib/apt/lists/* && \
    install -d -o 65532 -g 65532 /var/lib/regentd /var/lib/regent-agent \
        /run/regentd /run/regent-agent
LABEL org.opencontainers.image.title="Regent" \
    org.opencontainers.image.description="A control plane for autoscaling and circuit breaking" \
    org.opencontainers.image.version="0.1.0" \
    org.opencontainers.image.licenses="Apache-2.0"
# A controller serves agents on port 7410, and HTTP on 7413. An agent serves HTTP on 7420.
EXPOSE 7410 7413 7420
# A published port does not reach the container's loopback address.
ENV REGENT_DEMO_HOST=0.0.0.0
# The container may run either daemon, with or without TLS.
HEALTHCHECK --interval=10s --start-period=30s CMD \
    for url in http://127.0.0.1:7413 http://127.0.0.1:7420 \
        https://127.0.0.1:7413 https://127.0.0.1:7420; do \
        curl --fail --silent --insecure --noproxy '*' --max-time 5 $url/health && exit; \
    done; exit 1
USER 65532:65532
ENTRYPOINT ["regent"]
CMD ["help"]

FROM runtime AS plugins
USER root
COPY --from=python /opt/python /opt/python
COPY contrib/plugins /tmp/plugins
# The second pip command downloads nothing, so it fails if a dependency is not pinned.
RUN ln -s /opt/python/bin/python3.15 /usr/bin/python3 && \
    python3 -m venv /opt/regent-plugins && \
    /opt/regent-plugins/bin/pip install --no-cache-dir --require-hashes --only-binary :all: \
        -r /tmp/plugins/requirements.txt && \
    /opt/regent-plugins/bin/pip install --no-cache-dir --no-index --no-build-isolation \
        '/tmp/plugins[aws,nomad,docker,datadog]' && \
    rm -rf /tmp/plugins
USER 65532:65532

# The last stage is the default target.
FROM runtime
