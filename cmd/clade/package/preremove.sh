#!/bin/sh
# Before a removal; before an upgrade as well, which leaves the node running.
set -e

case "$1" in
remove | 0) # dpkg says "remove", rpm how many versions stay
	if [ -d /run/systemd/system ]; then
		systemctl --no-reload disable --now clade-site-on.service || true
		systemctl --no-reload disable --now clade.service || true
		for node in /var/lib/clade-*/node.json; do
			name=${node#/var/lib/clade-}
			[ ! -e "$node" ] || systemctl --no-reload disable --now "clade@${name%/*}.service" || true
		done
	fi
	;;
esac
exit 0
