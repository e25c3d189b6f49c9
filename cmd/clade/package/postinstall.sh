#!/bin/sh
# After an installation or upgrade, of the deb and of the rpm.
set -e

getent group clade >/dev/null || groupadd --system clade
getent passwd clade >/dev/null ||
	useradd --system --gid clade --home-dir /var/lib/clade --no-create-home --shell /usr/sbin/nologin --comment "Clade" clade

# 'clade init' and 'clade join' give what they write to the owner of the directory. A directory that root's own unit uses stays root's
# until that unit is replaced: systemd then changes its owner (StateDirectory).
if [ ! -e /var/lib/clade/node.json ]; then
	chown clade:clade /var/lib/clade
	chmod 0750 /var/lib/clade
	echo "clade: run 'clade init' to create a cluster, or the command that one of your nodes has printed: clade join ..."
fi

# The manual of the first release installs a program and a unit that come before the package's.
own=
[ ! -e /usr/local/bin/clade ] || own=" /usr/local/bin/clade"
if grep -qs '^ExecStart=.*/usr/local/bin/clade' /etc/systemd/system/clade.service; then
	own="$own /etc/systemd/system/clade.service"
fi
if [ -n "$own" ]; then
	echo "clade: the previous release would be started again, as these files come before the package's:$own"
	echo "clade: to start the new one, run this first: mv$own /root/ && systemctl reenable clade"
fi

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	# A restart is the operator's to order: of several nodes, only one at a time may be away.
	if systemctl --quiet is-active clade.service; then
		echo "clade: this node still runs the previous release. Once 'clade status' says HEALTHY: systemctl restart clade"
	fi
	for node in /var/lib/clade-*/node.json; do
		name=${node#/var/lib/clade-}
		if [ -e "$node" ] && systemctl --quiet is-active "clade@${name%/*}.service"; then
			echo "clade: a further node runs the previous release, too. Once 'clade status' says HEALTHY: systemctl restart clade@${name%/*}"
		fi
	done
fi
exit 0
