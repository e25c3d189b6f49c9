#!/usr/bin/env bash
# Writes the manual as it is installed into a directory: manual.sh DIR
# The project's README comes first there, so the manual's index becomes index.md.
# What only developers read stays in the sources, so links to it become plain text.
set -euo pipefail
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../../../docs"

install_page() {
	mkdir -p "$(dirname "$out/$2")"
	sed -E -e '/^## Changing Clade$/,$d' \
		-e 's,\]\((docs/|\.\./)README\.md,](\1index.md,g' \
		-e 's,\]\(\.\./\.\./README\.md,](../README.md,g' \
		-e 's,\]\(docs/,](,g' \
		-e 's,\[([^]]*)\]\((\.\./\.\./|(\.\./)?(dev|model)/)[^)]*\),\1,g' "$1" >"$out/$2"
}

cp -r images "$out/"
install_page ../README.md README.md
install_page README.md index.md
for page in *.md */*.md; do
	[[ $page =~ ^(dev/|model/|README) ]] || install_page "$page" "$page"
done
