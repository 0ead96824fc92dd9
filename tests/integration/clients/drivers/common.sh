# Sourced by the scripts of the Python, Node and Java drivers, whose argument is OUT.
# shellcheck shell=bash disable=SC2034 # The scripts use the variables.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
language=${here##*/}
top=$(realpath "$here/../../../../..")
library=$top/contrib/clients/$language
python=$top/tests/lib/bin/python3
peers=$(realpath -m "${PEERS:-$top/build/peers}")
out=$(realpath -m "${1:?usage: $0 OUT}")
mkdir -p "$out"

# locked_folder FILE: prints the folder in which contrib/peers installs a file of tests/lockfiles.
locked_folder() {
	echo "$peers/${1%.*}-$(sha256sum <"$top/tests/lockfiles/$1" | cut -c -8)"
}

case $language in
python) peer=$(locked_folder python-client.txt) ;;
node) peer=$(locked_folder node-client.json) ;;
java) peer=$peers/java-client-4 ;;
esac

# require PROGRAM...: exits with 77 unless the programs and the language's peer exist.
require() {
	if ! type "$@" >/dev/null 2>&1 || [ ! -d "$peer" ]; then
		echo "run contrib/peers ${language}_client" >&2
		exit 77
	fi
}

# write_driver COMMAND...: creates OUT/driver, which runs the command.
write_driver() {
	printf '#!/usr/bin/env bash\nexec %s\n' "${*@Q}" >"$out/driver"
	chmod +x "$out/driver"
}

# Enters a writable copy of the library, because package tools write beside the sources.
enter_copy() {
	rm -rf "$out/source"
	cp -R --no-preserve=mode "$library" "$out/source"
	cd "$out/source"
}

# compile_java PATH ARTIFACT...: compiles a file or a directory's files, with what they use of
# the library, and sets `classpath`.
compile_java() {
	local classes=$out/classes artifact sources
	rm -rf "$classes"
	classpath=$classes
	for artifact in "${@:2}"; do
		classpath+=:$(find "$peer" -name "$artifact-[0-9]*.jar" | sort -V | tail -n 1)
	done
	mapfile -t sources < <(find "$1" -name '*.java')
	javac -J-XX:TieredStopAtLevel=1 -cp "$classpath" -d "$classes" \
		-sourcepath "$library/src/main/java" "${sources[@]}"
}
