# A container image with regentd, regent-agent and regent, for amd64 and arm64. It runs as a
# non-root user.
#
#	docker build -t regent -t regent:0.1.0 .
#
# The Helm chart uses the second tag by default. Its scripts also need sh, date, sleep
# and getent, which every Debian system has.
#
# Keep persistent state in a volume. Initialize a controller once, then start it:
#
#	docker run -v one:/var/lib/regentd regent regentd init --id 1 --peers ...
#	docker run -v one:/var/lib/regentd regent regentd --id 1 --peers ...

# Debian 12 or 13. The packages depend on the libraries of the release that built them.
ARG BASE=debian:trixie-slim

FROM ${BASE} AS build
WORKDIR /src
COPY contrib/setup contrib/setup
RUN contrib/setup --build build-essential debhelper
COPY . .
ARG CFLAGS
RUN contrib/deb

# Packages, unlike copied files, let a scanner find the versions of the libraries.
FROM ${BASE}
COPY --from=build /src/build/deb/regent*.deb /tmp/
RUN apt-get update && \
    apt-get install -y --no-install-recommends systemd-standalone-sysusers \
        ca-certificates tzdata /tmp/regent*.deb && \
    rm -rf /tmp/*.deb /var/lib/apt/lists/* && \
    install -d -o 65532 -g 65532 /var/lib/regentd /var/lib/regent-agent \
        /run/regentd /run/regent-agent
USER 65532:65532
CMD ["regent", "help"]
