#!/bin/sh
# plain.sh COMMAND... is cluster.sh without Clade. The hosts h1 to h3 run at 10.96.1.1 to 10.96.1.3,
# and h4 is powered off. In $CLADE_KUBERNETES/run, h1.a and h1.b link to the blank disks of h1.
exec "$(dirname "$0")/cluster.sh" --plain "$@"
