package debian

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"clade/integration/manual"
	"clade/integration/need"
	"clade/integration/upgrade"
)

// enterMachine takes the place of ssh. Its last arguments are a machine's first process, as the
// host, and a command.
const enterMachine = `#!/bin/sh
shift $(($# - 2))
exec nsenter --target "$1" --all env -i HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c "$2"
`

// withPython returns the file system of a bare Debian with what Ansible's modules need.
func (s *site) withPython() string {
	base := bare(s.t, "bookworm")
	s.sh(`test -e $0-python && exit; rm -rf $0-new; cp -a $0 $0-new
		cp /etc/resolv.conf /etc/hosts $0-new/etc/
		chroot $0-new sh -c 'apt-get update && apt-get install -y --no-install-recommends python3-apt xz-utils'
		mv $0-new $0-python`, base)
	return base + "-python"
}

// controller has three machines, and a directory that is prepared as docs/start/ansible.md says.
type controller struct {
	*site
	page  manual.Text
	nodes []*machine
}

func newController(t *testing.T) *controller {
	top := wanted(t)
	need.Program(t, "ansible-playbook", "ansible-core")
	c := &controller{site: newSite(t), page: manual.Page(t, "docs/start/ansible.md")}
	examples := []string{"10.0.0.", "192.168.7.1"}
	for range 3 {
		m := c.addMachine()
		examples = append(examples, m.name+" ", m.name+" ansible_host="+m.pid+" ")
	}
	_, inventory, _ := strings.Cut(c.page.With(examples...).String(), "```ini")
	inventory, _, _ = strings.Cut(inventory, "```")
	must(t, os.WriteFile(filepath.Join(c.dir, "inventory"), []byte(inventory), 0o600))
	must(t, os.WriteFile(filepath.Join(c.dir, "ssh"), []byte(enterMachine), 0o700))
	c.sh(`cd $0; cp $1 .; dpkg-deb -x $1 host; `+c.page.Script("dpkg-deb")+"; "+c.page.Script("urandom"),
		c.dir, build(t, top, ""))
	return c
}

func (c *controller) addMachine() *machine {
	m := c.start(fmt.Sprint("n", len(c.nodes)+1), 11+len(c.nodes), "BASE="+c.withPython())
	m.run("cp -a /dev/loop[0-9]* /dev/sdb")
	c.nodes = append(c.nodes, m)
	return m
}

// ansibleShell begins a script that runs Ansible in the directory $0.
const ansibleShell = `cd $0; export LC_ALL=C.UTF-8 ANSIBLE_SSH_EXECUTABLE=$0/ssh ANSIBLE_SSH_TRANSFER_METHOD=piped \
	ANSIBLE_HOME=$0/ansible ANSIBLE_PIPELINING=1 ANSIBLE_REMOTE_USER=root ANSIBLE_PYTHON_INTERPRETER=python3
	`

var changedHost = regexp.MustCompile(`changed=[1-9]`)

// play runs the page's command that contains some words, and checks how many nodes it changes.
func (c *controller) play(words string, changes int) {
	c.t.Helper()
	out := c.sh(ansibleShell+c.page.Script(words), c.dir)
	c.t.Log(out)
	if got := len(changedHost.FindAllString(out, -1)); got != changes {
		c.t.Errorf("%d nodes have changed, want %d", got, changes)
	}
}

// load has an NVMe/TCP host verify and overwrite a new volume, until stop is called.
func (c *controller) load() (stop func()) {
	const nqn = "nqn.2026-01.com.example:web"
	c.nodes[0].run("clade volume create db --size 4MiB --layout 2+1; clade host add web --nqn " + nqn +
		" >/root/key; clade volume attach db web --nvme")
	c.sh(`cd $0; cp /proc/$2/root/root/key .; ip -n $1 addr add 192.168.7.1/24 dev lan`,
		c.dir, c.space, c.nodes[0].pid)
	return c.overwrite("db --nvme 192.168.7.11,192.168.7.12,192.168.7.13 --key-file key --nqn " + nqn)
}

// overwrite verifies and overwrites a new volume of 4 MiB, which is given with the initiator's
// flags. It ends when stop is called. Each call of stop makes one more pass.
func (s *site) overwrite(volume string) (stop func()) {
	s.sh("truncate -s 4M $0/data", s.dir)
	pass := func() bool {
		cmd := exec.Command("ip", "netns", "exec", s.space, "sh", "-ec",
			"host/usr/bin/clade initiator read "+volume+" | cmp - data; head -c 4M /dev/urandom >data; "+
				"host/usr/bin/clade initiator copy --verify --chunk 16KiB --depth 1 ./data "+volume)
		cmd.Dir = s.dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			s.t.Errorf("the load has failed: %v\n%s", err, out)
		}
		return err == nil
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var host sync.WaitGroup
	host.Go(func() {
		passes := 1
		for pass() && ctx.Err() == nil {
			passes++
		}
		s.t.Logf("the volume was overwritten %d times", passes)
	})
	return func() {
		cancel()
		host.Wait()
		pass()
	}
}

func TestAnsibleInstalls(t *testing.T) {
	c := newController(t)
	c.play("ansible-playbook", 3)
	for _, m := range c.nodes {
		m.run("systemctl is-enabled clade; ss -ltn | grep :4420; clade disk list | grep -c /dev/sdb | grep -x 3")
	}
	if status := c.nodes[2].run("clade status --nodes 3"); strings.Contains(status, "can join") {
		t.Errorf("the cluster is open:\n%s", status)
	}
	c.play("ansible-playbook", 0)
	stop := c.load()
	stop()

	t.Log("all machines are reinstalled, and only the first has a blank disk")
	for _, m := range c.nodes {
		m.run(reinstall)
	}
	c.nodes[0].run("blkdiscard --force /dev/sdb")
	c.sh(ansibleShell+c.page.Script("ansible-playbook")+" | grep 'clade recover'", c.dir)

	t.Log("all machines look blank, but were members")
	for _, m := range c.nodes {
		m.run("blkdiscard --force /dev/sdb")
	}
	c.sh(ansibleShell+c.page.Script("ansible-playbook")+" | grep clade_create=true", c.dir)
	c.nodes[0].run("test ! -e /var/lib/clade/node.json")
}

// installByHand creates a cluster without the playbook, and so without a join secret.
func (c *controller) installByHand(deb string) {
	setUp := "init --cluster prod"
	for i, m := range c.nodes {
		m.put(deb, "/root/previous.deb")
		out := m.run(fmt.Sprintf("dpkg -i /root/previous.deb; clade %s --advertise 192.168.7.%d "+
			"--nvme 192.168.7.%[2]d --san none --disk /dev/sdb; systemctl enable --now clade; %s",
			setUp, 11+i, untilHealthy))
		if token := printedToken.FindStringSubmatch(out); token != nil {
			setUp = "join " + token[1]
		}
	}
}

// setJoinSecret does what the guide asks for a cluster that was created by hand.
func (c *controller) setJoinSecret() {
	c.nodes[1].put(filepath.Join(c.dir, "join.secret"), "/root/join.secret")
	c.nodes[1].run("cd /root; " + c.page.Script("node invite"))
}

func TestAnsibleUpgradesUnderLoad(t *testing.T) {
	c := newController(t)
	c.installByHand(previousDeb(t))
	defer c.load()()
	c.setJoinSecret()
	c.play("ansible-playbook", 3)
	c.nodes[0].run("clade upgrade status | grep 'All nodes run the new release'")
	c.play("clade_finish_upgrade", 1)
	c.nodes[0].run("clade upgrade status | grep 'no upgrade is under way'; clade status --wait")
}

// lockDpkg holds dpkg's lock until 15 s after the playbook has copied the package.
const lockDpkg = `systemd-run python3 -c '
import fcntl, os, time
lock = open("/var/lib/dpkg/lock-frontend", "w")
fcntl.lockf(lock, fcntl.LOCK_EX)
while not os.path.exists("/var/cache/clade.deb"):
    time.sleep(1)
time.sleep(15)'`

// rebuildPackage changes the program in the package of directory $0, but not its version.
const rebuildPackage = `cd $0; dpkg-deb --raw-extract clade_*.deb rebuilt; cd rebuilt; echo rebuilt >>usr/bin/clade
	sed -i '\,usr/bin/clade$,d' DEBIAN/md5sums; md5sum usr/bin/clade >>DEBIAN/md5sums
	dpkg-deb -Znone --build . ../clade_*.deb`

func TestAnsibleInTheSecondYear(t *testing.T) {
	c := newController(t)
	source, err := upgrade.NewestSource()
	must(t, err)
	c.installByHand(releasedDeb(t, source))
	c.setJoinSecret()
	verify := c.load()
	verify()

	t.Log("an upgrade after a disk was replaced, while dpkg is busy")
	c.nodes[1].run(`truncate -s 1G /srv/disk; chown clade /srv/disk
		clade disk detach 2 --yes; clade disk replace 2 /srv/disk --yes; rm /dev/sdb; ` + untilHealthy)
	c.nodes[2].run(lockDpkg)
	c.play("clade_finish_upgrade", 3)
	verify()

	t.Log("the first machine is reinstalled, a fourth is added, and the package is rebuilt")
	c.nodes[0].run(reinstall)
	c.sh(`sed -i "/^ *n3 /a n4 ansible_host=$1 clade_address=192.168.7.14" $0/inventory`, c.dir, c.addMachine().pid)
	c.sh(rebuildPackage, c.dir)
	c.play("ansible-playbook", 4)
	for _, m := range c.nodes {
		m.run(`tail -c 8 /proc/$(systemctl show -P MainPID clade)/exe | grep -x rebuilt; clade volume list | grep db`)
	}
	verify()
	c.play("ansible-playbook", 0)
}
