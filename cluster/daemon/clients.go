package daemon

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"clade/cluster/core/front"
	"clade/cluster/local/datadir"
)

// clientsEvery is the shortest time between two writes of the file.
const clientsEvery = time.Second

// clientKeeper keeps a file about the hosts that have volumes open (front.KnownClients). It is written in the background: no I/O waits for it.
type clientKeeper struct {
	r       *Runtime
	changed chan front.KnownClients // capacity 1; the core sends
	failed  bool                    // the last write failed: attempts repeat, the error is logged once

	// The core's goroutine owns these.
	change uint64 // ClientChanges of what it has sent last
	sentNs int64
}

func newClientKeeper(r *Runtime) *clientKeeper {
	return &clientKeeper{r: r, changed: make(chan front.KnownClients, 1)}
}

// load reads what the former process has kept. The node starts without it if the file is damaged, or of another cluster.
func (k *clientKeeper) load() (known front.KnownClients) {
	err := datadir.ReadJSON(k.path(), &known)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.r.log.Warn("cannot load the list of hosts with open volumes",
			"hint", "before you delete a volume, check that no host has it mounted", "err", err)
	}
	if err != nil || (known.Cluster != k.r.id.Cluster &&
		!slices.Contains(datadir.LoadFounded(k.r.opt.Dir).Ancestors, known.Cluster)) {
		return front.KnownClients{}
	}
	return known
}

func (k *clientKeeper) path() string { return filepath.Join(k.r.opt.Dir, datadir.ClientsFile) }

// follow hands over what has changed. The core calls it several times a second.
func (k *clientKeeper) follow(nowNs int64) {
	c := k.r.node.ClientChanges()
	if c == k.change || nowNs-k.sentNs < int64(clientsEvery) || len(k.changed) > 0 {
		return
	}
	k.changed <- k.r.node.KnownClients() // nobody else sends, so there is room
	k.change, k.sentNs = c, nowNs
}

// run is the keeper's goroutine.
func (k *clientKeeper) run() {
	var known front.KnownClients
	for {
		var again <-chan time.Time
		if k.failed {
			again = time.After(clientsEvery)
		}
		select {
		case known = <-k.changed:
		case <-again:
		case <-k.r.quit:
			return
		}
		k.write(known)
	}
}

// end writes the last changes, when both goroutines have ended.
func (k *clientKeeper) end() {
	if k.r.node.ClientChanges() != 0 {
		k.write(k.r.node.KnownClients())
	}
}

func (k *clientKeeper) write(known front.KnownClients) {
	err := datadir.WriteJSON(k.path(), known)
	if err != nil && !k.failed {
		k.r.log.Warn("cannot save the list of hosts with open volumes", "err", err)
	}
	k.failed = err != nil
}
