#!/bin/bash
# hashes.sh REF SEEDS: compares the simulator's effect hashes at a commit with those of the working
# tree. A hash covers every frame, peer message and disk request of a run, so equal hashes show that
# a refactoring has not changed behaviour.
set -euo pipefail
ref=$1 seeds=$2
top=$(git rev-parse --show-toplevel)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
mkdir "$tmp/src"
git -C "$top" archive "$ref" | tar -x -C "$tmp/src"

hashes() { # SOURCE NAME
	cd "$1/integration/sim"
	CGO_ENABLED=0 go test -c -o "$tmp/$2.test"
	for flags in "" -move "-snap -move" -machines -recover; do
		combined= # these seeds draw their own features
		if [ -z "$flags" ] && [ -f "$tmp/src/integration/sim/features.go" ]; then
			combined=$(seq 100000000 $((100000000 + seeds - 1)))
		fi
		for seed in $(seq 1 "$seeds") $(seq 9000000 $((9000000 + seeds - 1))) $combined; do
			# shellcheck disable=SC2086 # flags has several words
			hash=$("$tmp/$2.test" -test.run 'TestSeed$' -test.v -seed "$seed" $flags | grep -oE 'hash [0-9a-f]{16}') ||
				{ echo "seed $seed $flags fails in the $2 tree" >&2; return 1; }
			echo "seed $seed $flags: $hash"
		done
	done >"$tmp/$2"
}

hashes "$tmp/src" old &
old=$!
hashes "$top" new
wait $old
diff "$tmp/old" "$tmp/new"
echo "$(wc -l <"$tmp/new") hashes are equal"
