#!/bin/sh
# Prepares one of three Debian guests as a node and a host: converged.sh DIR NUMBER TRANSPORT PROGRAM
# An emulated CPU would need minutes for that, so the three copies of this script run on the host,
# simultaneously, and each in its own namespaces. The switch is in the namespace named after DIR.
set -eu
dir=$1 n=$2 transport=$3 program=$4
space=$(basename "$dir")
package=$(realpath ../../cmd/clade/package)
exec >&2

ip link add eth0 mtu 9000 type veth peer name "setup$n" mtu 9000 netns "$space"
ip -n "$space" link set "setup$n" master lan up
ip link set lo up
ip link set eth0 up
ip addr add "10.77.0.$n/24" dev eth0
mkdir "$dir/n$n"
mount -o loop "$dir/n$n.root" "$dir/n$n"
cd "$dir/n$n"
truncate -s 256M "../n$n.data" dev/vdb
mount --bind "../n$n.data" dev/vdb
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys

# Remove what only costs boot time.
units=usr/lib/systemd/system
find usr/lib/udev/rules.d $units-generators $units-shutdown $units/*.wants etc/systemd/system/*.wants ! -type d |
	grep -vE 'udev-default|99-systemd|fstab|journald|systemd-udev|modules-load|user-sessions|remote-fs|network|agent' |
	xargs rm
sed -i 's/^ExecStart=.*/ExecStart=udevadm trigger -c add -s block/' $units/systemd-udev-trigger.service
printf 'Storage=volatile\nReadKMsg=no\n' >>etc/systemd/journald.conf
printf '\tup ip addr add %s dev eth0\n' "10.77.0.$n/24" >>etc/network/interfaces

# Install the node as the package does.
cp "$program" usr/bin/clade
cp "$package/clade.service" $units/
mkdir var/lib/clade etc/systemd/system/clade.service.d
printf '[Service]\nStandardOutput=journal+console\n' >etc/systemd/system/clade.service.d/console.conf
chroot . sh <"$package/postinstall.sh"
systemctl --root=. enable clade
clade() { chroot . /usr/bin/clade "$@"; }

san=none
[ "$transport" != aoe ] || san=eth0
echo 0123456789abcdefghijklmnopqrstuvwxyz | clade join --peers 10.77.0.1,10.77.0.2,10.77.0.3 --secret-file - \
	--node "n$n" --machine "m$n" --disk /dev/vdb --shelf 7 --san $san
for timing in lease=1s heartbeat=100ms raft_tick=100ms raft_heartbeat=300ms election=2s; do
	sed -i "s/^${timing%=*} = .*/${timing%=*} = '${timing#*=}'/" var/lib/clade/config.toml
done
chroot . /usr/bin/clade serve --log-level error &
clade status --wait --nodes 3 --timeout 1m >/dev/null
mkfs.ext4 -q -b 4096 -E lazy_itable_init=0 tmp/image 16M
clade volume import /tmp/image --name "v$n" --slot "$n" --layout 2+1

if [ "$transport" = aoe ]; then
	clade volume attach "v$n" --everybody # the guest gets its MAC only when it boots
	device=/dev/etherd/e7.$n
else
	mkdir etc/nvme
	echo "nqn.2026-01.com.example:h$n" >etc/nvme/hostnqn
	clade host add "h$n" --nqn "$(cat etc/nvme/hostnqn)" --no-auth --from 10.77.0.0/24
	clade volume attach "v$n" "h$n" --nvme
	device=/dev/clade/v$n
fi
echo "$device /srv ext4 _netdev,nofail,x-systemd.device-timeout=infinity 0 0" >>etc/fstab

touch "../done$n"
until [ -e ../done1 ] && [ -e ../done2 ] && [ -e ../done3 ]; do sleep 0.1; done
kill $!
wait
umount dev/vdb proc sys
[ "$transport" != aoe ] || "$program" host setup --root "$PWD" -i eth0
cd ..
umount "n$n"
