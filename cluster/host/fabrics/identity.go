package fabrics

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"uuid"

	"clade/cluster/core/nvme"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/store/device"
)

// The files that identify this machine. nvme-cli uses the same NQN.
const (
	NQNFile = "/etc/nvme/hostnqn"
	KeyFile = "/etc/nvme/hostkey"
)

const uuidNQNPrefix = "nqn.2014-08.org.nvmexpress:uuid:"

// Host is the identity with which a machine logs in.
type Host struct {
	NQN string
	Key nvme.Key // may be zero
}

// LocalNQN returns this machine's NQN, or "".
func LocalNQN() string { return localNQN("/") }

func localNQN(root string) string {
	lines, _ := datadir.ReadLines(filepath.Join(root, NQNFile)) // a machine need not have an NQN
	return cmp.Or(lines...)
}

// LocalHost returns this machine's identity, and creates its NQN if it has none. An empty keyFile
// means KeyFile, which a host without a key may lack or leave empty.
func LocalHost(keyFile string) (Host, error) {
	key, err := ReadKey(keyFile)
	h := Host{LocalNQN(), key}
	if err != nil || h.NQN != "" {
		return h, err
	}
	h.NQN = uuidNQNPrefix + uuid.New().String()
	if err := os.MkdirAll(filepath.Dir(NQNFile), 0o755); err != nil {
		return h, err
	}
	return h, device.ReplaceFile(NQNFile, []byte(h.NQN+"\n"), 0o644)
}

// ReadKey reads a key file, as LocalHost does.
func ReadKey(file string) (nvme.Key, error) {
	if strings.Contains(file, "DHHC-1:") { // the errors below would quote it
		return nvme.Key{}, refusal.UsageError("give the name of a file that contains the key, not the key itself")
	}
	path := cmp.Or(file, KeyFile)
	text, err := datadir.ReadSecret(path)
	if file == "" && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, datadir.ErrEmpty)) {
		return nvme.Key{}, nil
	}
	const advice = "The file must contain what 'clade host add' has printed."
	if err != nil {
		return nvme.Key{}, refusal.Fail(refusal.Failed, advice, "this host's key: %w", err)
	}
	key, err := nvme.ParseKey(text)
	if err != nil {
		return key, refusal.Fail(refusal.Failed, advice, "%s: %w", path, err)
	}
	return key, nil
}
