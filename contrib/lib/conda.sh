# Pins packages of conda-forge by hash, and installs them with micromamba. The lock files name no
# server, so that a configured mirror applies.
# shellcheck shell=bash

# conda_lock ARCHITECTURE PACKAGE...: prints the lock file of the packages and their dependencies.
conda_lock() {
	local plan
	plan=$(micromamba create -q -y --dry-run --json -p "$(mktemp -u)" -c conda-forge \
		--platform "linux-${1#x86_}" "${@:2}") || return
	printf '# %s\n@EXPLICIT\n' "${*:2}"
	jq -r '[.actions.LINK[] | "conda-forge/\(.subdir)/\(.fn)#\(.sha256)"] | sort[]' <<<"$plan"
}

# conda_install LOCK_FILE FOLDER: creates an environment with exactly those packages.
conda_install() {
	local server urls status=0
	server=$(micromamba config list channel_alias) || return
	urls=$(mktemp --suffix=.txt)
	sed "s|^conda-forge/|${server#*: }/&|" "$1" >"$urls" &&
		micromamba create -q -y -p "$2" -f "$urls" >&2 || status=$?
	rm "$urls"
	return "$status"
}
