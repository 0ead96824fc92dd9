# Sourced by the scripts that create Debian roots: the supported releases, and the
# host's settings for reaching the archive.
# shellcheck shell=bash

# Prints the codename of the host's distribution.
host_release() {
	# shellcheck disable=SC1091
	(. /etc/os-release && echo "${VERSION_CODENAME:-$ID}")
}

# release_codename NAME: prints the codename of a supported release, given as in 13,
# trixie, debian13 or debian:trixie. Fails with status 2 for any other name.
release_codename() {
	local name=${1,,}
	name=${name#debian}
	case ${name#[-:]} in
	12 | bookworm) echo bookworm ;;
	13 | trixie) echo trixie ;;
	*)
		echo "unsupported Debian release '$1': use 12 (bookworm) or 13 (trixie)" >&2
		return 2
		;;
	esac
}

# Prints MIRROR, or else the mirror from which the host installs its own release. If
# there is none, it prints nothing, and the bootstrap tools use their default.
host_mirror() {
	[ -z "${MIRROR:-}" ] || { echo "$MIRROR" && return; }
	apt-get update --print-uris |
		sed -n "s|^'\(http[^']*\)/dists/$(host_release)/InRelease'.*|\1|p" | sed -n 1p
}

# Prints the host's proxy and validity settings, in the format of apt.conf.
host_apt_settings() {
	apt-config dump | grep -E '^Acquire::(https?::|Check-)' || :
}
