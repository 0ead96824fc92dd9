# The toolchains that Regent requires, and the check for them.
# tests/integration/contrib/test_toolchains.py compares the other statements of them with this file.
#
# This file is POSIX sh, because require-debian.sh uses it.
#
# shellcheck shell=sh

GCC_RELEASE=16
# The lock files have wheels for this release of Python, so a later one does not serve either.
PYTHON_RELEASE=3.15
PYTHON=python$PYTHON_RELEASE

# require_version TITLE MINIMUM COMMAND...: fails with a message unless the first number that the
# command prints is MINIMUM or a later version.
require_version() {
	# Maven can be told to use colors, whose codes have digits.
	found=$(shift 2 && "$@" 2>/dev/null |
		sed -n 's/\x1b\[[0-9;]*m//g; 1s/^[^0-9]*\([0-9][0-9.]*\).*/\1/p')
	if [ -z "$found" ]; then
		echo "Regent needs $1 $2, but there is no working $3 on PATH."
	elif ! printf '%s\n' "$2" "$found" | sort -CV; then
		echo "Regent needs $1 $2, but $3 is version $found."
	else
		return 0
	fi >&2
	return 1
}

# require_toolchains NAME...: fails if one of them is missing or too old, and names each such one.
require_toolchains() {
	has_toolchains=true
	for toolchain; do
		# shellcheck disable=SC2086 # CC may have several words.
		case $toolchain in
		gcc)
			case $(${CC:-gcc} --version 2>/dev/null) in
			*clang*) require_version clang 22 ${CC:-gcc} -dumpversion ;;
			*) require_version GCC "$GCC_RELEASE" ${CC:-gcc} -dumpversion ;;
			esac
			;;
		python) require_version Python "$PYTHON_RELEASE" "$PYTHON" --version ;;
		go) require_version Go 1.27 go version ;;
		java) require_version Java 25 javac -version ;;
		maven) require_version Maven 3.10 mvn -B --version ;;
		node) require_version Node.js 26 node --version ;;
		rust) require_version Rust 1.100 cargo --version ;;
		micromamba) require_version micromamba 2 micromamba --version ;;
		*) echo "unknown toolchain $toolchain" >&2 && false ;;
		esac || has_toolchains=false
	done
	$has_toolchains
}
