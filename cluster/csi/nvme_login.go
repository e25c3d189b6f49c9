//go:build linux

package csi

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	resources "clade/cluster/api"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
)

const (
	nqnPrefix      = "nqn.2026-01.clade.csi:"
	identityFile   = ".identity" // in the state directory
	secretBytesMin = 32
)

var pluginNQN = regexp.MustCompile(`^` + regexp.QuoteMeta(nqnPrefix) + `[0-9a-f]{32}$`)

// hostNQN returns the plugin's own NQN. The machine's NQN may be missing, or be registered with
// another key. The name distinguishes machines that were cloned with their state directory.
func hostNQN(stateDir, name string) (string, error) {
	path := filepath.Join(stateDir, identityFile)
	seed := rand.Text()
	err := blockdev.ReadJSON(path, &seed)
	if errors.Is(err, fs.ErrNotExist) {
		err = blockdev.WriteJSON(path, seed)
	}
	sum := sha256.Sum256([]byte(seed + name))
	return fmt.Sprintf("%s%x", nqnPrefix, sum[:16]), err
}

// logins says how the cluster recognizes the plugin's NVMe hosts. Orchestrators store node ids and
// publish contexts in the clear, so both services derive each host's key from a shared secret.
type logins struct {
	secretFile string // empty: hosts have no keys
	from       string // an IP prefix; may be empty
}

func (l logins) check() error {
	if _, err := netip.ParsePrefix(l.from); l.from != "" && err != nil {
		return refusal.UsageError("--nvme-from %q: write an IP prefix, as in 10.0.2.0/24", l.from)
	}
	_, err := l.keyOf("")
	return err
}

// keyOf reads the secret each time, because an orchestrator replaces the file without a restart.
func (l logins) keyOf(nqn string) (nvme.Key, error) {
	if l.secretFile == "" {
		return nvme.Key{}, nil
	}
	const advice = "Create a secret with: head -c 32 /dev/urandom | base64"
	secret, err := datadir.ReadFile(l.secretFile, datadir.SmallFileBytes)
	if err != nil {
		return nvme.Key{}, refusal.Fail(refusal.Failed, advice, "--nvme-secret-file: %w", err)
	}
	if text, notes := datadir.Text(secret); notes == nil { // a binary secret is used as it is
		secret = text
	}
	secret = bytes.TrimSpace(secret)
	if len(secret) < secretBytesMin {
		return nvme.Key{}, refusal.Fail(refusal.Failed, advice, "--nvme-secret-file: %s has fewer than %d bytes",
			l.secretFile, secretBytesMin)
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(nqn))
	return nvme.NewKey([32]byte(mac.Sum(nil))), nil
}

// loadDriver fails if this host's kernel could not log in.
func (l logins) loadDriver() error {
	if err := fabrics.Load(); err != nil {
		return err
	}
	if l.secretFile != "" && !fabrics.CanAuthenticate() {
		return refusal.Fail(refusal.Failed,
			"Use a kernel with CONFIG_NVME_HOST_AUTH, or admit hosts by their addresses: "+
				"replace --nvme-secret-file by --nvme-from PREFIX, also on the controller (Helm: nvme.from).",
			"this kernel lacks NVMe authentication")
	}
	return nil
}

// register ensures that the cluster knows an NVMe host, and returns its name there. A new secret or
// prefix waits until the host has no volumes, because its kernel reconnects with the old key.
func (l logins) register(ctx context.Context, a *api, s *report.LocalStatus, h host) (string, error) {
	name, register := h.name, a.node.CreateHost
	if i := slices.IndexFunc(s.Hosts, h.is); i >= 0 {
		name, register = s.Hosts[i].Name, a.node.PutHost
		if len(s.Hosts[i].Volumes) > 0 || !pluginNQN.MatchString(h.nqn) {
			return name, nil
		}
	} else if slices.ContainsFunc(s.Hosts, func(known report.HostStatus) bool { return known.Name == name }) {
		name = h.distinctName()
	}
	if l == (logins{}) {
		return "", status.Errorf(codes.FailedPrecondition,
			"node %s uses NVMe/TCP: start the controller with --nvme-secret-file or --nvme-from", h.name)
	}
	key, err := l.keyOf(h.nqn)
	if err != nil {
		return "", err
	}
	login := &resources.HostLogin{NQN: h.nqn, From: l.from, NoAuth: key.IsZero()}
	if !key.IsZero() {
		login.Key = key.Reveal()
	}
	_, err = register(ctx, resources.HostSpec{Name: name, NVMe: login})
	return name, a.translate(err)
}
