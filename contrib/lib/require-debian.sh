# Runs contrib/demo or contrib/check in a Debian container on a system that is not Debian 12 or 13,
# or that lacks their toolchains. The caller must also source toolchains.sh.
#
# This file is POSIX sh, because it also runs on macOS. A script must need neither bash 4 nor GNU
# tools before it calls require_debian.
#
# shellcheck shell=sh

# Prints its argument as one word for a shell.
quote() {
	case $1 in
	'' | *[!A-Za-z0-9_./:=-]*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
	*) printf %s "$1" ;;
	esac
}

# Sets `engine` to Docker or Podman, whichever works. If neither does, it fails, sets `obstacle` to
# the reason, and sets `engine` to a client that is installed, or else to Docker.
find_engine() {
	engine=docker obstacle=
	for client in docker podman; do
		command -v "$client" >/dev/null || continue
		engine=$client
		# A client is often installed while its engine is stopped, or closed to this user.
		if error=$("$client" ps -q 2>&1 >/dev/null); then
			obstacle=
			return 0
		fi
		obstacle="${obstacle:+$obstacle
}$client is installed, but does not work: $error"
	done
	obstacle=${obstacle:-"Neither Docker nor Podman is installed."}
	return 1
}

# container_command ENGINE SOURCES OPTIONS SCRIPT [ARGUMENT...]: prints the command for a shell.
container_command() {
	# The tests need a process 1 that reaps orphans.
	options="--rm --init --user root${3:+ $3}"
	! $is_terminal || options="-it $options"
	# The container builds a copy, so it leaves no files of root in the checkout. Without
	# label=disable, SELinux would not let it read the checkout. Podman needs the image's full
	# name, and its option -w does not create the folder. Without a terminal, Ctrl-C reaches
	# only the first process, so `timeout 0`, which sets no limit, passes it on to the others.
	# The image is Debian 13 with micromamba, which contrib/toolchains needs.
	cat <<END
$1 run $options \\
  -v $(quote "$2:/src:ro") --security-opt label=disable \\
  docker.io/mambaorg/micromamba:2-debian13-slim timeout 0 sh -c 'mkdir /regent && cd /regent &&
    tar -C /src --exclude=./build -c . | tar -x --no-same-owner &&
    contrib/toolchains /usr/local && exec "\$@"' \\
END
	shift 3
	printf '  sh'
	for word; do
		printf ' %s' "$(quote "$word")"
	done
}

# require_debian TOOLCHAINS SOURCES ENGINE_OPTIONS SCRIPT [ARGUMENT...]
#
# Returns 0 on Debian 12 or 13 with the TOOLCHAINS, such as "gcc python". On any other system, it
# replaces the shell with a container that runs SCRIPT, so the container's exit status becomes the
# caller's. If no engine works, or the container would be privileged, it prints the reason and the
# command, and returns 1.
require_debian() {
	case $(cat /etc/debian_version 2>/dev/null) in
	1[23] | 1[23].*)
		# shellcheck disable=SC2086 # TOOLCHAINS is a list.
		! require_toolchains $1 || return 0
		cat >&2 <<-'END'
			To build on this machine, install micromamba (https://mamba.readthedocs.io), and run:
			  contrib/toolchains ~/.local && export PATH=~/.local/bin:$PATH
		END
		reason="Until then, $4 needs a container."
		;;
	*) reason="$4 needs Debian 12 or 13." ;;
	esac
	shift

	# Standard output is a pipe inside container_command.
	if [ -t 0 ] && [ -t 1 ]; then is_terminal=true; else is_terminal=false; fi
	if find_engine && [ "$2" = --privileged ]; then
		obstacle="A privileged container has full access to the host, so you must start it."
	fi
	command=$(container_command "$engine" "$@")
	if [ -z "$obstacle" ]; then
		echo "$reason It now runs in a container, on a copy of the sources."
	else
		printf '%s\n' "$reason" "$obstacle" \
			"This command runs it in a container, on a copy of the sources."
	fi >&2
	cat >&2 <<END
While it runs, "$engine exec" reaches its programs and logs from another terminal.

$command

END
	[ -z "$obstacle" ] || return 1
	eval "exec $command"
}
