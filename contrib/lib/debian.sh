# Sourced by the scripts that create Debian roots and packages: the supported releases, the host's
# settings for reaching the archive, and a way to log their long output.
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

# mirror_of SUITE DEFAULT: prints the mirror from which the host installs that suite, or DEFAULT.
mirror_of() {
	local mirror
	mirror=$(apt-get update --print-uris |
		sed -n "s|^'\(http[^']*\)/dists/$1/InRelease'.*|\1|p" | sed -n 1p)
	echo "${mirror:-$2}"
}

host_mirror() {
	echo "${MIRROR:-$(mirror_of "$(host_release)" http://deb.debian.org/debian)}"
}

host_security_mirror() {
	local default=http://deb.debian.org/debian-security
	echo "${SECURITY_MIRROR:-$(mirror_of "$(host_release)-security" "$default")}"
}

# Prints the host's proxy and validity settings, in the format of apt.conf.
host_apt_settings() {
	apt-config dump | grep -E '^Acquire::(https?::|Check-)' || :
}

# quietly LOG COMMAND...: runs the command, showing its output only on failure.
quietly() {
	"${@:2}" >>"$1" 2>&1 || {
		echo "FAILED: ${*:2}"
		tail -n 30 "$1"
		return 1
	}
}
