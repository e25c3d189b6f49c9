package csi

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/integration/lab"
	"clade/integration/wait"
)

const nvmeSecret = "a secret of at least thirty-two bytes"

func newNVMeSite(t *testing.T) *site {
	return newSiteWith(t, lab.Spec{NVMe: true, NoSAN: true, DiskBytes: 1 << 30})
}

func (s *site) restartController(moreArgs ...string) {
	s.controller.kill()
	s.controller.args = append(s.controller.args, moreArgs...)
	s.controller.start()
}

// storeSecret returns the flag that names the secret.
func (s *site) storeSecret(secret string) string {
	must(s.t, os.WriteFile(s.dir+"/secret", []byte(secret+"\n"), 0o600))
	return "--nvme-secret-file=" + s.dir + "/secret"
}

// login does in user space what the node service has the kernel do. Both services may be of
// different releases, so the derivation of the key must not change.
func (v *volume) login(h *host, secret string) (*nvmehost.Host, error) {
	v.t.Helper()
	_, nqn, _ := strings.Cut(h.id, "@")
	opt := nvmehost.Options{NQN: nqn, Dial: v.lab.DialAsHost}
	if secret != "" {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(nqn))
		opt.Key = nvme.NewKey([32]byte(mac.Sum(nil)))
	}
	var listeners []netip.AddrPort
	for text := range strings.SplitSeq(v.context["nvme"], ",") {
		listeners = append(listeners, netip.MustParseAddrPort(text))
	}
	wait.Until(v.t, "the status has the attachment", func() bool { return len(v.status(v.id).NVMe) == 1 })
	device, err := nvmehost.Connect(within(v.t), opt, v.status(v.id).NVMe[0].NQN, listeners)
	if err == nil {
		v.t.Cleanup(device.Close)
	}
	return device, err
}

// TestNVMeController needs no driver, and its cluster has no SAN.
func TestNVMeController(t *testing.T) {
	s := newNVMeSite(t)
	named := func(number int) *host { return &host{id: fmt.Sprintf("w@nqn.2026-01.clade.csi:%032x", number)} }
	h, namesake := named(1), named(2)
	v, other := s.volume("v", "block", oneNode), s.volume("other", "block", oneNode)
	s.patiently(v.create)
	s.patiently(other.create)
	data := bytes.Repeat([]byte{7}, 4096)
	write := func(v *volume, secret string) *nvmehost.Host {
		t.Helper()
		v.on(h, v.attach)
		device, err := v.login(h, secret)
		must(t, err)
		must(t, device.Write(within(t), 0, data))
		return device
	}
	refused(t, v.attach(h), codes.FailedPrecondition, "--nvme-secret-file")
	s.restartController(s.storeSecret(nvmeSecret))
	old := write(v, nvmeSecret)
	if _, err := v.login(h, "another secret"); !errors.Is(err, nvme.ErrAuthentication) {
		t.Fatalf("with the wrong key: %v", err)
	}

	t.Log("neither a repeated call nor a machine with the same name disturbs the host")
	v.on(h, v.attach)
	refused(t, v.attach(namesake), codes.FailedPrecondition, "for one node")
	wait.Until(t, "the host's paths are known", func() bool { return len(s.status(v.id).NVMe[0].Paths) > 0 })
	v.on(namesake, v.detach)
	must(t, old.Write(within(t), 0, data))
	refused(t, v.remove(), codes.FailedPrecondition, "in use by w")

	t.Log("a fenced host is attached again immediately, and its old device stays dead")
	v.on(h, v.detach)
	write(v, nvmeSecret)
	if err := old.Write(within(t), 0, data); err == nil {
		t.Fatal("the device from before the fence works")
	}

	t.Log("a new secret applies once the host is drained")
	s.storeSecret(nvmeSecret + "2")
	write(other, nvmeSecret)
	v.on(h, v.detach, other.detach)
	write(v, nvmeSecret+"2")
	log, err := os.ReadFile(s.controller.socket + ".log")
	must(t, err)
	var status string
	wait.NoError(t, func() (err error) { // it fails while the cluster is degraded
		status, err = s.lab.Run(within(t), 0, []string{"status", "--json", "--dir", s.lab.DataDir("n1")})
		return err
	})
	public := fmt.Sprint(string(log), v.context, status, s.clade("events"))
	if strings.Contains(public, "DHHC-1") || strings.Contains(public, nvmeSecret) {
		t.Error("a key is visible")
	}

	t.Log("a host that has lost its NQN is unpublished by its name")
	v.on(named(3), v.detach)
	wait.Until(t, "the host is detached", func() bool { return len(s.status(v.id).Attached) == 0 })

	t.Log("without authentication")
	s.restartController("--nvme-secret-file=", "--nvme-from=10.79.0.0/24")
	write(v, "")
	v.on(h, v.detach)
	s.patiently(v.remove)
}
