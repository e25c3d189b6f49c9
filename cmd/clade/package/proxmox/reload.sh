#!/bin/sh
# The package changes how long a node waits before it stops. That applies from the node's next start.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
