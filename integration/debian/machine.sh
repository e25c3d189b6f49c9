#!/bin/sh
# Boots a Debian as a container with systemd as its first process, and stays until it ends.
# Environment: NAME, BASE (its file system, which is not changed), DIR (where its changes go), SPACE (network namespace), DISKS (block devices it has),
# INIT (variables and command of its first process; default: /sbin/init)
set -e
# systemd wants a cgroup of its own, of version 2.
group=$(awk '$3 == "cgroup2" {print $2; exit}' /proc/mounts)/clade-$SPACE
mkdir -p "$group" "$DIR/changes" "$DIR/work" "$DIR/root"
echo $$ >"$group/cgroup.procs"
export NAME BASE DIR DISKS
exec nsenter --net="/run/netns/$SPACE" unshare --mount --pid --fork --kill-child --uts --ipc --cgroup --propagation private sh -ec '
	hostname "$NAME"
	mount -t overlay -o "lowerdir=$BASE,upperdir=$DIR/changes,workdir=$DIR/work" overlay "$DIR/root"
	cd "$DIR/root"
	echo "$NAME" >etc/hostname
	: >etc/machine-id
	mount -t proc proc proc
	mount -t sysfs sysfs sys
	# Of the disks of this computer it sees its own.
	mount -t tmpfs -o size=64k block sys/block
	for disk in $DISKS; do ln -s "../devices/virtual/block/${disk#/dev/}" sys/block/; done
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	mount -o remount,bind,ro sys
	mount -t tmpfs -o mode=755 dev dev
	mkdir dev/pts dev/shm
	for node in "null 1 3" "zero 1 5" "full 1 7" "random 1 8" "urandom 1 9" "tty 5 0"; do
		set -- $node
		mknod -m 666 "dev/$1" c "$2" "$3"
	done
	mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	ln -s /proc/self/fd dev/fd
	for disk in $DISKS; do
		cp -a "$disk" dev/
		chown root:disk "dev/${disk#/dev/}"
		chmod 660 "dev/${disk#/dev/}"
	done
	mount -t tmpfs -o mode=755 run run
	mount -t tmpfs tmp tmp
	mkdir -p mnt/host
	pivot_root . mnt/host
	exec chroot . sh -c "umount -l /mnt/host; exec env -i container=clade-test PATH=/usr/sbin:/usr/bin:/sbin:/bin ${INIT:-/sbin/init}"
' </dev/null
