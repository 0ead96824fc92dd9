#!/bin/sh
# Installs, upgrades or removes Regent. It never changes configuration or data.
# To go back to the previous version, run DIR/lib/regent/previous/install.sh.
#
# Usage: install.sh [--prefix DIR] [--no-services] [--uninstall]
#
#   --prefix DIR   Install below DIR (default: /usr/local, or ~/.local without root).
#   --no-services  Change nothing outside DIR. Otherwise, as root under systemd, also create
#                  the users, the units and /etc/regent, and restart running services.
#   --uninstall    Stop the services and remove the installed files.
set -eu
umask 022

# Each version is a copy of its archive in DIR/lib/regent/versions. The files in DIR/bin and
# DIR/share are links through DIR/lib/regent/current, so one rename() switches all of them. A
# running program finds its files through /proc/self/exe, and so keeps those of its own version.
daemons='regentd regent-agent'
units=/usr/local/lib/systemd/system

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

parse_arguments() {
	here=$(cd "$(dirname "$0")" && pwd -P)
	prefix=/usr/local services=false uninstall=false
	if [ "$(id -u)" -ne 0 ]; then
		prefix=$HOME/.local
	elif [ -d /run/systemd/system ]; then
		services=true
	fi
	# An installed copy of this script acts on its own installation.
	path=$(cd "$(dirname "$0")" && pwd -L)
	case $path in
	*/lib/regent | */lib/regent/current | */lib/regent/previous | */lib/regent/versions/*)
		prefix=${path%/lib/regent*}
		;;
	esac
	while [ $# -gt 0 ]; do
		case $1 in
		--prefix) prefix=${2:?needs a directory} && shift ;;
		--prefix=*) prefix=${1#*=} ;;
		--no-services) services=false ;;
		--uninstall) uninstall=true ;;
		-h | --help) exec sed -n '2,/^set/s/^# \{0,1\}//p' "$0" ;;
		*) fail "unknown argument $1: see install.sh --help" ;;
		esac
		shift
	done
	# The loader splits its search path at colons, and systemd a command at spaces.
	case $prefix in
	*[:\;\$\ ]* | [!/]* | '')
		fail 'the prefix must be an absolute path without spaces, : ; or $'
		;;
	esac
	prefix=${prefix%/}
	root=$prefix/lib/regent
}

# Points the link $1 at $2. The link never ceases to exist.
replace_link() {
	ln -sfn "$2" "$1.new" && mv -fT "$1.new" "$1"
}

# Replaces the file $1 by the standard input, if they differ.
replace_file() {
	text=$(cat) && [ -n "$text" ] || return
	[ "$text" = "$(cat "$1" 2>/dev/null)" ] ||
		{ printf '%s\n' "$text" >"$1.new" && sync "$1.new" && mv -f "$1.new" "$1"; }
}

# Succeeds if this script has created the link $1, which is relative to the prefix.
owns() {
	case $(readlink "$prefix/$1") in */lib/regent/current/"$1") ;; *) return 1 ;; esac
}

# Removes the links of the version in the folder $1, but for those that the manifest $2 lists.
remove_links() {
	grep -svxF -e '' -f "$2" "$1/lib/regent/MANIFEST" | while read -r file; do
		! owns "$file" || rm "$prefix/$file"
		dir=${file%/*}
		while [ "${dir#*regent}" != "$dir" ] && rmdir "$prefix/$dir" 2>/dev/null; do
			dir=${dir%/*}
		done
	done
}

# Removes all versions but the current one, the previous one, and those that a process runs.
remove_unused_versions() {
	[ -d "$root/versions" ] || return 0
	running=$(ls -l /proc/[0-9]*/exe 2>/dev/null) || [ -n "$running" ] || return 0
	manifest=$root/current/lib/regent/MANIFEST
	[ -d "$root/current" ] || manifest=/dev/null
	for version in "$root"/versions/*; do
		remove_links "$version" "$manifest"
		# shellcheck disable=SC3013 # Every sh has -ef.
		if [ "$version" -ef "$root/current" ] || [ "$version" -ef "$root/previous" ]; then
			continue
		fi
		case $running in */versions/"${version##*/}"/*) ;; *) rm -rf "$version" ;; esac
	done
}

# Leaves alone the units of an installation below another prefix.
remove_services() {
	for name in $daemons; do
		grep -qs "^ExecStart=$prefix/bin/" "$units/$name.service" || continue
		systemctl disable --now "$name"
		rm "$units/$name.service"
	done
	systemctl daemon-reload
}

remove_installation() {
	[ -d "$root/versions" ] || fail "Regent is not installed in $prefix: use --prefix"
	! $services || remove_services
	for version in "$root"/versions/*; do
		remove_links "$version" /dev/null
	done
	rm -rf "$root"
	echo "Removed Regent from $prefix. Configuration, data and users remain."
}

check_conflicts() {
	while read -r file; do
		[ -e "$prefix/$file" ] || [ -L "$prefix/$file" ] || continue
		owns "$file" || fail "$prefix/$file exists: remove it, or use another --prefix"
	done <"$here/lib/regent/MANIFEST"
}

# Sets $new to the name of a complete copy of the archive.
copy_archive() {
	# shellcheck disable=SC3013
	if [ "$here/.." -ef "$root/versions" ]; then
		new=${here##*/}
		return
	fi
	number=$("$here/bin/regentd" --version) || fail "this archive does not run on this machine"
	copy=$(mktemp -d "$root/versions/${number##* }-XXXXXX")
	new=${copy##*/}
	cp -RP "$here/bin" "$here/install.sh" "$here/lib" "$here/share" "$copy" ||
		fail "cannot copy the archive to $root"
	chmod -R a+rX "$copy"
	(cd "$copy" && sha256sum -c lib/regent/SHA256SUMS >/dev/null) ||
		fail "the archive is incomplete or damaged: unpack it again"
	# Under SELinux, systemd does not start programs that have the label of a library.
	restorecon -R "$copy" 2>/dev/null || true
}

# Checks the configuration of the daemon $2 with the version $1, as the daemon's user.
accepts_configuration() {
	program=$root/versions/$1/bin/$2 as=
	[ "$(id -u)" -ne 0 ] || ! id "$2" >/dev/null 2>&1 || as="runuser -u $2 --"
	$as "$program" --config "/etc/regent/$2.yaml" --check 2>&1 </dev/null
}

# A configuration that the installed version rejects too is not in use, or needs further flags.
check_programs() {
	for name in regent $daemons; do
		"$root/versions/$new/bin/$name" --version >/dev/null ||
			fail "$name of this archive does not run on this machine"
	done
	[ -n "$old" ] || return 0
	for name in $daemons; do
		[ -r "/etc/regent/$name.yaml" ] || continue
		error=$(accepts_configuration "$new" "$name") ||
			! accepts_configuration "$old" "$name" >/dev/null ||
			fail "this version rejects /etc/regent/$name.yaml: $error"
	done
}

# Creates the missing links, which take effect at the switch. The link to the previous version is
# within the new one, so the switch changes it too. A reinstallation keeps the previous version.
create_links() {
	previous=$old
	if [ "$(cat "$root/current/lib/regent/SHA256SUMS" 2>/dev/null)" = \
		"$(cat "$root/versions/$new/lib/regent/SHA256SUMS")" ]; then
		previous=$(version_at previous)
	fi
	[ -z "$previous" ] || replace_link "$root/versions/$new/previous" "../$previous"
	[ -L "$root/previous" ] || ln -s current/previous "$root/previous"
	while read -r file; do
		[ ! -L "$prefix/$file" ] || continue
		[ -d "$prefix/${file%/*}" ] || mkdir -p "$prefix/${file%/*}"
		ln -s "$root/current/$file" "$prefix/$file"
	done <"$root/versions/$new/lib/regent/MANIFEST"
}

# Prints the name of the version that the link $1 points at, or nothing.
version_at() {
	[ ! -d "$root/$1" ] || (cd -P "$root/$1" && echo "${PWD##*/}")
}

# Installs the units of the current version.
install_units() {
	mkdir -p "$units" /etc/regent || return
	for name in $daemons; do
		from=$root/current/share/regent/systemd/$name
		id "$name" >/dev/null 2>&1 || systemd-sysusers "$from.sysusers" || return
		[ -e "/etc/regent/$name.yaml" ] ||
			replace_file "/etc/regent/$name.yaml" <"$from.yaml" || return
		unit=$(sed "s|^ExecStart=/usr/sbin|ExecStart=$prefix/bin|" "$from.service") &&
			printf '%s\n' "$unit" | replace_file "$units/$name.service" || return
	done
	systemctl daemon-reload
}

# The units have Type=notify, so a restart fails unless the daemon has started.
restart_services() {
	for name in $daemons; do
		if systemctl is-active --quiet "$name"; then
			restarted="$restarted $name"
			systemctl restart "$name" ||
				fail "$name does not start with this version: see journalctl -u $name"
		else
			systemctl try-restart --no-block "$name" # It may be about to start.
		fi
	done
}

# Runs at every exit from an unfinished installation, and returns to the old version.
undo() {
	trap '' HUP INT PIPE TERM
	set +e
	if [ -n "$old" ]; then
		[ "$(version_at current)" = "$old" ] || {
			replace_link "$root/current" "versions/$old" || exit 1
			! $services || install_units
		}
		for name in $restarted; do
			systemctl reset-failed "$name"
			systemctl restart "$name"
		done
		echo "install.sh: version ${old%-*} remains installed" >&2
	fi
	remove_unused_versions
	exit 1
}

install_version() {
	[ -s "$here/lib/regent/MANIFEST" ] || fail "run the install.sh of a complete, unpacked archive"
	check_conflicts
	{ mkdir -p "$root/versions" && [ -w "$root" ]; } ||
		fail "cannot write to $prefix: use sudo or --prefix"
	exec 9<"$root"
	! command -v flock >/dev/null || flock -n 9 || fail "another install.sh is running"
	old=$(version_at current) restarted=
	trap undo EXIT
	trap 'exit 1' HUP INT PIPE TERM
	# An installation that was killed may have left a copy, which takes up the space.
	case $here in */lib/regent/versions/*) ;; *) remove_unused_versions ;; esac
	copy_archive
	check_programs
	create_links
	# The files must be on the disk before the link is, in case the power fails.
	sync -f "$root" 2>/dev/null || sync
	replace_link "$root/current" "versions/$new"
	if $services; then
		install_units
		restart_services
	fi
	trap - EXIT
	remove_unused_versions || true
	echo "Installed Regent ${new%-*} in $prefix. To try it, run: $prefix/bin/regent demo"
	[ -z "$previous" ] || echo "To go back to ${previous%-*}, run: $root/previous/install.sh"
}

# Nothing happens before this line, so a truncated script changes nothing.
parse_arguments "$@"
if $uninstall; then remove_installation; else install_version; fi
