package guest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// ansibleSettings makes Ansible reach the guests as root. The node's commands run locally.
const ansibleSettings = `export ANSIBLE_HOME=$PWD/ansible ANSIBLE_PIPELINING=1 ANSIBLE_REMOTE_USER=root \
	ANSIBLE_TIMEOUT=120 ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3 ANSIBLE_SSH_CONTROL_PATH_DIR=$PWD/ansible \
	ANSIBLE_SSH_COMMON_ARGS="-F $PWD/ssh/config -i $PWD/ssh/id_ed25519"
`

func TestThePlaybookForGateways(t *testing.T) {
	shared := newSharedSite(t, "")
	needPrograms(t, map[string]string{"ansible-playbook": "ansible-core"})
	g := newGatewaySite(shared, "gw1", "gw2", "client")
	playbook, err := os.ReadFile("../../cmd/clade/package/ansible/gateways.yml")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(g.dir, "gateways.yml"), []byte(slowGateways.Replace(string(playbook))), 0o600))
	page := g.page("gateways").With("\nn1\n", "\nn1 ansible_connection=local ansible_become=false\n",
		"gw1 gateway_address", "gw1 ansible_host=10.0.2.11 gateway_address",
		"gw2 gateway_address", "gw2 ansible_host=10.0.2.12 gateway_address")
	example := regexp.MustCompile("(?s)```ini\n(.*?)```").FindStringSubmatch(page.String())[1]
	inventory := gatewayExamples.Replace(example)
	onlyISCSI := regexp.MustCompile("(?m)^nfs_.*\n").ReplaceAllString(inventory, "")

	g.play(strings.Replace(inventory, "files:", "lun0:", 1), "each volume once")
	g.play(strings.Replace(inventory, "\niscsi_target", " # floating\niscsi_target", 1), "contains a comment")
	g.play(onlyISCSI, `gw1 +: ok=\d+ +changed=[1-9].*failed=0`)
	g.play(inventory, `gw1 +: ok=\d+ +changed=[1-9].*failed=0`)
	g.connectClient(strings.TrimSpace(g.onController("cat chap.secret")))
	g.startWriters()
	g.play(inventory, `gw1 +: ok=\d+ +changed=0 .*failed=0.*\ngw2 +: ok=\d+ +changed=0 .*failed=0`)
	g.awaitWrites("a repeated run")
	g.stopWriters()
}

// play runs the playbook, and expects a pattern in its output.
func (g *gatewaySite) play(inventory, pattern string) {
	g.t.Helper()
	must(g.t, os.WriteFile(filepath.Join(g.dir, "inventory"), []byte(inventory), 0o600))
	out := g.onController(ansibleSettings + g.step("gateways", "ansible-playbook") + " 2>&1 | tee playbook.log")
	if !regexp.MustCompile(pattern).MatchString(out) {
		g.t.Fatalf("the playbook's output lacks %q", pattern)
	}
}
