#!/usr/bin/env bash
# Checks the web UI's types against the node's JSON, and its formatting. With --write, it formats.
# The versions below pin everything that runs.
set -euo pipefail
cd "$(dirname "$0")/../../cluster/admin/page"
command -v npx >/dev/null || { echo "checking the web UI needs Node.js 26"; exit 1; }

"${GO:-go}" run clade/integration/page/typegen >generated.d.ts
npx --yes --package typescript@7.1.2 tsc --project jsconfig.json
npx --yes prettier@3.10.3 --log-level warn "${1:---check}" ./*.js ./*.css types.d.ts
