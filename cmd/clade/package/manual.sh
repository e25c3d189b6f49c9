#!/usr/bin/env bash
# Writes the manual as it is installed into a directory: manual.sh DIR
# The pages lie side by side there. What only developers read stays in the sources, so links to it become plain text.
set -euo pipefail
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../../.."
cp -r docs/*.svg docs/images "$out/"
for page in README.md docs/*.md; do
	sed -E '/^## Changing Clade$/,$d; s,\]\((docs|\.\.)/([A-Za-z-]+\.(md|svg)|images/),](\2,g; s,\[([^]]*)\]\((\.\./|(docs/)?dev/|model/)[^)]*\),\1,g' "$page" >"$out/${page#docs/}"
done
