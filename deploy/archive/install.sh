#!/bin/sh
# Installs, upgrades or removes Regent. It never changes configuration or data.
#
# Usage: install.sh [--prefix DIR] [--no-services] [--uninstall]
#
#   --prefix DIR   Install below DIR (default: /usr/local, or ~/.local without root).
#   --no-services  Change nothing outside DIR. Otherwise, as root under systemd, also create
#                  the users, the units and /etc/regent, and restart running services.
#   --uninstall    Stop the services and remove the installed files.
set -eu
umask 022

here=$(cd "$(dirname "$0")" && pwd -P)
daemons='regentd regent-agent'
units=/usr/local/lib/systemd/system
prefix=/usr/local services=false uninstall=false
if [ "$(id -u)" -ne 0 ]; then
	prefix=$HOME/.local
elif [ -d /run/systemd/system ]; then
	services=true
fi
# The installed copy of this script removes its own installation.
case $here in */lib/regent) prefix=${here%/lib/regent} ;; esac

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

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
*[:\;\$\ ]* | [!/]* | '') fail 'the prefix must be an absolute path without spaces, : ; or $' ;;
esac
manifest=$prefix/lib/regent/MANIFEST

remove_files() {
	while read -r file; do
		rm -rf "${prefix:?}/$file"
		dir=${file%/*}
		while [ "${dir#*regent}" != "$dir" ] && rmdir "$prefix/$dir" 2>/dev/null; do
			dir=${dir%/*}
		done
	done <"$manifest"
}

copy_files() {
	while read -r file; do
		mkdir -p "$prefix/${file%/*}"
		cp -RP "$here/$file" "$prefix/$file"
		chmod -R a+rX "$prefix/$file"
	done <"$here/lib/regent/MANIFEST"
}

install_services() {
	mkdir -p "$units" /etc/regent
	for name in $daemons; do
		from=$prefix/share/regent/systemd/$name
		id "$name" >/dev/null 2>&1 || systemd-sysusers "$from.sysusers"
		[ -e "/etc/regent/$name.yaml" ] || cp "$from.yaml" /etc/regent
		sed "s|^ExecStart=/usr/sbin|ExecStart=$prefix/bin|" "$from.service" \
			>"$units/$name.service"
	done
	systemctl daemon-reload
	# shellcheck disable=SC2086
	systemctl try-restart $daemons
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

if $uninstall; then
	[ -e "$manifest" ] || fail "Regent is not installed in $prefix: use --prefix"
	! $services || remove_services
	remove_files
	echo "Removed Regent from $prefix. Configuration, data and users remain."
	exit
fi

[ -e "$here/lib/regent/MANIFEST" ] || fail "run the install.sh of an unpacked archive"
[ "$(cd "$prefix" 2>/dev/null && pwd -P)" != "$here" ] || fail "the prefix is the archive itself"
"$here/bin/regent" version >/dev/null || fail "this archive does not run on this machine"
mkdir -p "$prefix"
[ -w "$prefix" ] || fail "cannot write to $prefix: use sudo or --prefix"
# A refused upgrade must leave the installed version in place.
while read -r file; do
	[ -e "$prefix/$file" ] || [ -L "$prefix/$file" ] || continue
	grep -qsxF "$file" "$manifest" ||
		fail "$prefix/$file exists: remove it, or use another --prefix"
done <"$here/lib/regent/MANIFEST"
[ ! -e "$manifest" ] || remove_files
copy_files
! $services || install_services
echo "Installed Regent in $prefix. To try it, run: $prefix/bin/regent demo"
