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
	for i := range 3 {
		m := c.start(fmt.Sprint("n", i+1), 11+i, "BASE="+c.withPython())
		m.run("cp -a /dev/loop[0-9]* /dev/sdb")
		c.nodes = append(c.nodes, m)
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

var changedHost = regexp.MustCompile(`changed=[1-9]`)

// play runs the page's command that contains some words, and checks how many nodes it changes.
func (c *controller) play(words string, changes int) {
	c.t.Helper()
	out := c.sh(`cd $0; export LC_ALL=C.UTF-8 ANSIBLE_SSH_EXECUTABLE=$0/ssh ANSIBLE_SSH_TRANSFER_METHOD=piped \
		ANSIBLE_HOME=$0/ansible ANSIBLE_PIPELINING=1 ANSIBLE_REMOTE_USER=root ANSIBLE_PYTHON_INTERPRETER=python3
		`+c.page.Script(words), c.dir)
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
	c.sh(`cd $0; cp /proc/$2/root/root/key .; truncate -s 4M data; ip -n $1 addr add 192.168.7.1/24 dev lan`,
		c.dir, c.space, c.nodes[0].pid)
	pass := func() bool {
		const login = " --nvme 192.168.7.11,192.168.7.12,192.168.7.13 --key-file key --nqn " + nqn
		cmd := exec.Command("ip", "netns", "exec", c.space, "sh", "-ec",
			"host/usr/bin/clade initiator read db"+login+" | cmp - data; head -c 4M /dev/urandom >data; "+
				"host/usr/bin/clade initiator copy --verify --chunk 16KiB --depth 1 ./data db"+login)
		cmd.Dir = c.dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			c.t.Errorf("the load has failed: %v\n%s", err, out)
		}
		return err == nil
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var host sync.WaitGroup
	host.Go(func() {
		passes := 1
		for pass() && ctx.Err() == nil {
			passes++
		}
		c.t.Logf("the volume was overwritten %d times", passes)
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
}

func TestAnsibleUpgradesUnderLoad(t *testing.T) {
	c := newController(t)
	setUp := "init --cluster prod"
	for i, m := range c.nodes {
		m.put(previousDeb(t), "/root/previous.deb")
		m.run(fmt.Sprintf("dpkg -i /root/previous.deb; clade %s --advertise 192.168.7.%d --nvme 192.168.7.%[2]d "+
			"--san none --disk /dev/sdb; systemctl enable --now clade; %s", setUp, 11+i, untilHealthy))
		setUp = "join 192.168.7.11"
	}
	defer c.load()()
	c.play("ansible-playbook", 3)
	c.nodes[0].run("clade upgrade status | grep 'All nodes run the new release'")
	c.play("clade_finish_upgrade", 1)
	c.nodes[0].run("clade upgrade status | grep 'no upgrade is under way'; clade status --wait")
}
