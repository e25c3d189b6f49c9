package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/integration/need"
)

func replaceInFile(t *testing.T, path, old, with string) {
	t.Helper()
	text := readText(t, path)
	if !strings.Contains(text, old) {
		t.Fatalf("%s lacks %q", path, old)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(text, old, with, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// stoppedNode is the data directory of a cluster of one node, which a test is about to damage.
type stoppedNode struct {
	*testing.T
	bin, dir, addr, nvme string
}

func newStoppedNode(t *testing.T) *stoppedNode {
	work := t.TempDir()
	n := &stoppedNode{t, need.Clade(t), filepath.Join(work, "n"), freeAddress(t), freeAddress(t)}
	if out, code := n.run("init", "--node", "n1", "--advertise", n.addr, "--san", "none", "--nvme", n.nvme,
		"--disk", work+"/disk", "--disk-size", "128MiB"); code != 0 {
		t.Fatal(out)
	}
	n.edit("[nvme]", "[nvme]\ndiscovery_port = 0")
	return n
}

func (n *stoppedNode) run(args ...string) (string, int) {
	ctx, cancel := context.WithTimeout(n.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, n.bin, append(args, "--dir", n.dir)...)
	out, _ := cmd.CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

func (n *stoppedNode) path(name string) string { return filepath.Join(n.dir, name) }

func (n *stoppedNode) edit(old, with string) {
	replaceInFile(n.T, n.path(datadir.ConfigFile), old, with)
}

func (n *stoppedNode) write(name, text string) {
	if err := os.WriteFile(n.path(name), []byte(text), 0o600); err != nil {
		n.Fatal(err)
	}
}

func (n *stoppedNode) occupy(address string) net.Listener {
	l, err := net.Listen("tcp", address)
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(func() { l.Close() })
	return l
}

func (n *stoppedNode) writeCertificate(cert, key string, lasts time.Duration) {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{NotAfter: time.Now().Add(lasts)}
	der, _ := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	n.write(cert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	der, _ = x509.MarshalPKCS8PrivateKey(private)
	n.write(key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

// await waits until the node's problems and notes are about exactly these keys of the node.
func (n *stoppedNode) await(s *serving, health string, keys ...string) {
	n.Helper()
	var last string
	defer func() {
		if n.Failed() {
			n.Log(last)
		}
	}()
	eventually(n.T, health+" with "+strings.Join(keys, ", "), func() bool {
		var status report.LocalStatus
		last, _ = n.run("status", "--json")
		if json.NewDecoder(strings.NewReader(last)).Decode(&status) != nil || status.Status == nil {
			return false
		}
		var found []string
		for _, p := range slices.Concat(status.Problems, status.Notices) {
			if key, ok := strings.CutPrefix(p.Key, "node-1-"); ok {
				found = append(found, key)
			}
		}
		slices.Sort(found)
		return status.Health == health && slices.Equal(found, keys) && status.Disks[0].State == "ok"
	}, s)
}

// TestExitsOfServe lists every reason for which a node ends on its own. Each concerns its identity,
// its Raft log or its cluster port. A row that needs more than one node or user
// names the test of its check.
func TestExitsOfServe(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		reason string
		code   int
		says   string
		check  string // what config check says beforehand
		cause  func(*stoppedNode)
		flag   string
		test   string
	}{
		{reason: "usage: a flag is wrong", code: refusal.Usage, says: "log.level", flag: "--log-level=loud"},

		{reason: "port: config.toml is missing", code: refusal.Usage, says: "does not exist",
			cause: func(n *stoppedNode) { os.Remove(n.path(datadir.ConfigFile)) }},
		{reason: "port: its line in config.toml is not TOML", code: refusal.Usage, says: "line",
			cause: func(n *stoppedNode) { n.edit("listen = '"+n.addr, "listen = "+n.addr) }},
		{reason: "port: its address is invalid", code: refusal.Usage, says: "not host:port",
			cause: func(n *stoppedNode) { n.edit("listen = '"+n.addr, "listen = 'nowhere") }},
		{reason: "port: it is in use", code: refusal.Refused, says: "is in use", check: "is in use",
			cause: func(n *stoppedNode) { n.occupy(n.addr) }},
		{reason: "port: its address is missing (systemd retries)", code: refusal.Failed, says: "no interface",
			flag: "--listen=203.0.113.77:7770"},

		{reason: "identity: it is missing (before a late mount)", code: refusal.Failed, says: "holds no node",
			check: "holds no node",
			cause: func(n *stoppedNode) { os.Remove(n.path(datadir.IdentityFile)) }},
		{reason: "identity: it is damaged", code: refusal.Refused, says: datadir.IdentityFile,
			check: datadir.IdentityFile,
			cause: func(n *stoppedNode) { n.write(datadir.IdentityFile, "{") }},
		{reason: "identity: the key is damaged", code: refusal.Refused, says: datadir.OwnKeyFile,
			cause: func(n *stoppedNode) { n.write(datadir.OwnKeyFile, "x") }},
		{reason: "identity: the key is missing", code: refusal.Refused, says: "lacks " + datadir.OwnKeyFile,
			cause: func(n *stoppedNode) { os.Remove(n.path(datadir.OwnKeyFile)) }},
		{reason: "identity: another process holds its lock", code: refusal.Refused, says: "running already",
			cause: func(n *stoppedNode) {
				lock, _ := guardian.OpenState(n.dir, 0)
				n.Cleanup(func() { lock.Close() })
			}},
		{reason: "identity: the node's user cannot read it", test: "TestANodeRunsAsAnUnprivilegedUser"},
		{reason: "identity: a copy of the directory is running", test: "TestOnlyACopyWithoutConnectionsStaysDown"},
		{reason: "identity: the node was replaced", test: "TestANodeRejoinsWhenItsDirectoryReturns"},
		{reason: "identity: the cluster was recovered without the node",
			test: "TestAnImageFromBeforeARecoveryIsToldToJoinAgain"},
		{reason: "identity: another node's directory is mounted over it", code: refusal.Failed, says: "late mount",
			cause: func(n *stoppedNode) {
				id, _ := datadir.LoadIdentity(n.dir)
				id.Key[0]++
				go func() {
					poll.Until(n.Context(), poll.Forever, func() bool { return membersUp(n.dir) == 1 })
					datadir.WriteJSON(n.path(datadir.IdentityFile), id)
				}()
			}},

		{reason: "log: it is damaged", code: refusal.Refused, says: "the log of this node is damaged",
			check: "the Raft log is damaged",
			cause: func(n *stoppedNode) { n.write(datadir.RaftFile, strings.Repeat("x", 1<<16)) }},
		{reason: "log: it is empty and cannot replace a damaged keys.json", code: refusal.Refused,
			says: datadir.KeysFile, cause: func(n *stoppedNode) {
				os.Remove(n.path(datadir.RaftFile))
				os.Remove(n.path(datadir.RaftNewest))
				n.write(datadir.DisksFile, "[]")
				n.write(datadir.KeysFile, "[")
			}},
		{reason: "log: it cannot be written", test: "TestWhyANodeCannotStoreItsState"},
		{reason: "log: it has yielded to the history of the other nodes (the guardian restarts the worker)",
			test: "TestAMajorityThatHasDecidedNothingYields"},
		{reason: "log: it needs a later release", test: "TestSnapshotIsTheState"},
		{reason: "log: it is stored on a volume of its own cluster", test: "TestUnder"},
	} {
		t.Run(x.reason, func(t *testing.T) {
			if x.test != "" {
				grep := exec.Command("grep", "-rqF", "--include=*_test.go", "func "+x.test+"(", ".", "../../cluster",
					"../../membership")
				if err := grep.Run(); err != nil {
					t.Errorf("there is no %s: %v", x.test, err)
				}
				return
			}
			t.Parallel()
			n := newStoppedNode(t)
			if x.cause != nil {
				x.cause(n)
			}
			if x.check != "" {
				if out, _ := n.run("config", "check"); !strings.Contains(out, x.check) {
					t.Errorf("config check does not say %q: %s", x.check, out)
				}
			}
			out, code := n.run(strings.Fields("serve --worker " + x.flag)...)
			if code != x.code || !strings.Contains(out, x.says) {
				t.Errorf("exit code %d, want %d and %q: %s", code, x.code, x.says, out)
			}
		})
	}
}

// TestANodeRunsWithoutEverythingElse breaks all that is optional, and repairs it without a restart.
func TestANodeRunsWithoutEverythingElse(t *testing.T) {
	t.Parallel()
	n := newStoppedNode(t)
	s := startServing(t, n.bin, "serve", "--dir", n.dir)
	n.await(s, "healthy")
	if out, code := n.run("config", "check"); code != 0 || strings.Contains(out, "warning") {
		t.Errorf("the running node's own ports: %s", out)
	}
	s.stop(t)

	https, metrics, page, tcp := freeAddress(t), freeAddress(t), freeAddress(t), freeAddress(t)
	n.edit("tcp = ''", "tcp = '"+tcp+"'\nmetrics = '"+metrics+"'\npage = '"+page+"'\nhttps = '"+https+"'\n"+
		"cert = 'own.crt'\nkey = 'own.key'")
	var others []net.Listener
	for _, address := range []string{metrics, page, tcp, n.nvme} {
		others = append(others, n.occupy(address))
	}
	for _, name := range []string{datadir.DisksFile, datadir.KeysFile, datadir.OtherKeysFile, datadir.PeersFile,
		datadir.NamesFile, datadir.ClientsFile, datadir.StateFile, datadir.EventsFile, datadir.ListedFile} {
		n.write(name, "[\x00")
	}
	check := func(code int, wanted ...string) {
		t.Helper()
		out, got := n.run("config", "check")
		if got != code || slices.ContainsFunc(wanted, func(text string) bool { return !strings.Contains(out, text) }) {
			t.Errorf("config check exits with %d, want %d and %q: %s", got, code, wanted, out)
		}
	}
	check(0, metrics, page, tcp, n.nvme, "own.crt", datadir.DisksFile, datadir.KeysFile)
	n.edit("'n1'", "'renamed'")
	check(refusal.Usage, "cannot be renamed")
	n.writeCertificate("own.crt", "other.key", time.Hour)
	n.writeCertificate("other.crt", "own.key", time.Hour)
	check(refusal.Usage, "does not match")
	n.edit("[timing]", "[timing]\nfuture = 1")
	check(refusal.Usage, "there is no key")
	n.edit("[admin]", "[admin")
	check(refusal.Usage, "line")
	n.edit("[admin", "[admin]") // with a syntax error, the node would not start

	s = startServing(t, n.bin, "serve", "--dir", n.dir)
	n.await(s, "degraded", "admin-https-closed", "admin-metrics-closed", "admin-page-closed", "admin-tcp-closed",
		"config", "disk-list", "nvme-listen-0")
	if out, _ := n.run("status"); !strings.Contains(out, "cannot be renamed") {
		t.Errorf("status does not mention the name: %s", out)
	}
	n.occupy(https).Close() // no self-signed certificate has taken the place of the broken one

	for _, l := range others {
		l.Close()
	}
	n.writeCertificate("own.crt", "own.key", 13*24*time.Hour)
	n.edit("\nfuture = 1", "")
	os.Remove(n.path(datadir.DamagedDisksFile))
	n.await(s, "healthy", "certificate")
	n.writeCertificate("own.crt", "own.key", 15*24*time.Hour)
	n.await(s, "healthy")
	for _, address := range []string{https, metrics, page, tcp, n.nvme} {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
	if out, _ := n.run("node", "show", "n1"); !strings.Contains(out, n.nvme) {
		t.Errorf("hosts are not told of %s: %s", n.nvme, out)
	}
	if keys := readText(t, n.path(datadir.KeysFile)); !strings.Contains(keys, `"node"`) {
		t.Errorf("the node has not learned its members' keys again: %s", keys)
	}
	n.write("own.key", "") // it would go unnoticed until the next restart
	n.await(s, "healthy", "certificate")
}
