# Sourced by contrib/deb --test: tests the packages in $out on a minimal Debian.
# shellcheck shell=bash disable=SC2154
nspawn=(systemd-nspawn -q --console=pipe)
[ -d /run/systemd/system ] || nspawn+=(--register=no --keep-unit)

# Repacks the packages with a higher version and changed configuration files, for the
# upgrade test.
build_upgrade_packages() {
	local package example
	mkdir "$out/next"
	for package in "$out"/*.deb; do
		dpkg-deb -R "$package" "$out/next/tree"
		sed -i 's/^Version: .*/&+next/; s/^\(Depends: libregent1 (= [^)]*\)/\1+next/' \
			"$out/next/tree/DEBIAN/control"
		for example in "$out"/next/tree/etc/regent/*; do
			[ ! -e "$example" ] || echo '# Newer.' >>"$example"
		done
		dpkg-deb -Zgzip -b "$out/next/tree" \
			"$out/next/$(basename "$package")" >/dev/null
		rm -r "$out/next/tree"
	done
}

# Runs lifecycle_test in a systemd-nspawn container without a network.
test_lifecycle() {
	local at=$out/machine/test
	mkdir "$at" "$at/next"
	cp "$out"/*.deb "$at"
	cp "$out"/next/*.deb "$at/next"
	cp "$top"/contrib/lib/deb/{lifecycle,pool}_test "$at"
	quietly "$out/machine.log" chroot "$out/machine" /bin/sh -c 'apt-get -q update &&
		apt-get -q -y --no-install-recommends install systemd gcc libc6-dev \
			pkg-config curl dbus haproxy nginx polkitd procps python3 &&
		apt-get -q -y --no-install-recommends --download-only install \
			/test/*.deb' </dev/null || return 1
	cat >"$out/machine/etc/systemd/system/machine-test.service" <<-EOF
		[Unit]
		SuccessAction=exit
		FailureAction=exit
		[Service]
		Type=oneshot
		ExecStart=/test/lifecycle_test
		StandardOutput=file:/test/log
		StandardError=inherit
	EOF
	ln -s ../machine-test.service \
		"$out/machine/etc/systemd/system/multi-user.target.wants"
	quietly "$out/machine.log" timeout 600 "${nspawn[@]}" -D "$out/machine" \
		--private-network --boot || status=1
	cat "$at/log"
}

# Executes the stage `runtime` of the Dockerfile without a container engine. Only the
# instructions that it uses are supported.
# shellcheck disable=SC2317 # A check calls this function by name.
build_image() {
	local instruction rest
	# Omitting -r joins continuation lines, and omitting quotes expands globs.
	# shellcheck disable=SC2162,SC2086
	while read instruction rest; do
		case $instruction in
		'' | '#'* | LABEL | EXPOSE | ENV | HEALTHCHECK | ENTRYPOINT | CMD) ;;
		COPY) (cd "$out" && cp ${rest% *} "$out/image${rest##* }") ;;
		RUN) chroot "$out/image" /bin/sh -c "$rest" </dev/null ;;
		USER) user=$rest ;;
		*) echo "unsupported Dockerfile instruction: $instruction" && return 1 ;;
		esac || return 1
	done < <(sed '1,/^FROM .* AS runtime$/d; /^FROM /,$d; s|--from=build /src/build/deb/||' \
		"$top/deploy/Dockerfile")
}

# Starts a controller in the image as its unprivileged user, without capabilities and
# with only a loopback interface.
test_image() {
	local user=
	quietly "$out/image.log" build_image || return 1
	cat >"$out/image/try" <<-'EOF'
		set -e
		# The Helm chart and the health check run these programs.
		for name in regent-agent curl date getent sleep; do command -v $name; done
		member="--id 1 --peers 1=127.0.0.1:7414"
		regentd init $member
		regentd $member &
		trap 'kill $!; wait $!' EXIT
		for i in $(seq 60); do
			sleep 1
			! regent cluster status || break
		done
		regent cluster status
	EOF
	# shellcheck disable=SC2016
	quietly "$out/image.log" unshare --net --mount /bin/sh -c 'ip link set lo up &&
		mount -t proc proc "$0/proc" &&
		exec env -i HOME=/ PATH="$PATH" chroot "$0" "$@"' "$out/image" \
		setpriv --reuid="${user%:*}" --regid="${user#*:}" --clear-groups \
		--no-new-privs --bounding-set=-all /bin/sh /try </dev/null || return 1
	echo "ok: the image runs a controller without root"
}

status=0
# A local build has no real maintainer address, so those tags are suppressed.
lintian --allow-root --fail-on error,warning --suppress-tags \
	bogus-mail-host,bogus-mail-host-in-debian-changelog,root-in-contact \
	"$out"/*.deb && echo "ok: lintian" || status=1
build_upgrade_packages
mirror=$(host_mirror)
host_apt_settings >"$out/apt.conf"
quietly "$out/image.log" mmdebstrap --variant=minbase --aptopt="$out/apt.conf" \
	"$(host_release)" "$out/image" ${mirror:+"$mirror"}
cp -a "$out/image" "$out/machine"
test_lifecycle || status=1
test_image || status=1
exit "$status"
