package daemon

import (
	"bytes"
	"context"
	"os"
	"path/filepath"

	"github.com/pelletier/go-toml/v2"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/membership"
)

// checkKeyFiles refuses damaged key files only if the Raft log cannot replace them.
func (r *Runtime) checkKeyFiles(logEnd uint64) error {
	if r.keys.Damage == nil {
		return nil
	}
	if logEnd == 0 && r.keys.Trusts() && len(r.keys.Members()) == 0 {
		return refusal.New("move the data directory away, and join again", "%v", r.keys.Damage)
	}
	r.log.Warn("a file with keys is damaged; the node continues with those in its Raft log", "err", r.keys.Damage)
	return nil
}

// keepFiles reports the mistakes in the data directory's files that the node has started with.
func (r *Runtime) keepFiles(ctx context.Context) {
	if len(r.cfg.Ignored) > 0 {
		started, _ := config.LoadTolerant(r.opt.Dir) // without flags; after an error, it equals no file
		r.Keep(ctx, &r.wg, Optional{Key: "config", What: datadir.ConfigFile + " is partly ignored"},
			func() error { return stillIgnored(r.opt.Dir, &started) })
	}
	damaged := filepath.Join(r.opt.Dir, datadir.DamagedDisksFile)
	r.Keep(ctx, &r.wg, Optional{Key: "disk-list", What: datadir.DisksFile + " was damaged", Note: true},
		Once(func() error {
			if _, err := os.Lstat(damaged); err != nil {
				return nil //nolint:nilerr // there is none
			}
			return refusal.New("check that 'clade disk list' has all disks, then remove "+damaged,
				"it was rebuilt from the disks that the node last used")
		}))
}

// stillIgnored returns nil once the file is correct, and means what the node runs with.
func stillIgnored(dir string, started *config.Config) error {
	const advice = "correct it; on that machine, see: clade config check"
	now, err := config.LoadTolerant(dir)
	if err != nil {
		return refusal.New(advice, "it has become unusable, so the node would not start again")
	}
	var reasons []string
	for _, x := range now.Ignored {
		reasons = append(reasons, x.Why)
	}
	if len(reasons) > 0 {
		return refusal.New(advice, "%s", membership.ShortList(reasons))
	}
	was, _ := toml.Marshal(started) // a Config always has a text
	if is, _ := toml.Marshal(now); !bytes.Equal(was, is) {
		return refusal.New("restart the node: systemctl restart clade", "it was corrected after the node started")
	}
	return nil
}
