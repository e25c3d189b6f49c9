package admin

import (
	"context"
	"encoding/json"
	"time"

	"clade/cluster/admin/history"
	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/report"
	"clade/cluster/daemon"
	"clade/cluster/local/clock"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

var historyFile = daemon.Optional{Key: "history", What: "the history of I/O and space is not recorded", Note: true}

// recordHistory samples all nodes' counters until ctx ends, and warns if the cluster is filling up.
func (s *Server) recordHistory(ctx context.Context) {
	reportFailure, filling := s.node.Reporter(historyFile), fillingAlerts{}
	for running := true; running; running = poll.Sleep(ctx, history.SampleEvery) {
		loads, err := s.node.Loads(ctx)
		if err != nil {
			continue
		}
		stored, err := s.history.Sample(clock.Wall(), loads)
		if err != nil {
			err = refusal.New("check the file system of the node's data directory; volumes are not affected", "%v", err)
		}
		if stored {
			reportFailure(err)
		}
		if !s.history.NeedsInventory() {
			continue
		}
		inventory, err := s.inventory(ctx)
		if err != nil {
			continue
		}
		s.history.SetInventory(inventory)
		if trends, err := s.history.Trends(clock.Wall(), inventory.Space); err == nil {
			filling.update(trends, s.node.SetClusterNotice)
		}
	}
}

// answerPeer serves this node's history to another node.
func (s *Server) answerPeer(q json.RawMessage) (reply json.RawMessage, isOurs bool, _ error) {
	return s.history.Answer(clock.Wall(), q)
}

// fillHistory copies missing records from other nodes after the start, and after each gap.
func (s *Server) fillHistory(ctx context.Context) {
	// The pause after a gap lets the other nodes store the minute in which it has ended.
	for due := true; poll.Sleep(ctx, history.SampleEvery); due = s.history.TakeGap() || due {
		if due && s.node.Ready(ctx) == nil {
			s.fillFromPeers(ctx)
			due = false
		}
	}
}

func (s *Server) fillFromPeers(ctx context.Context) {
	const enough = 2 // nodes: the first may have been down too
	outline, err := s.work.Status.Outline(ctx)
	if err != nil {
		return
	}
	answered := 0
	for _, n := range outline.Nodes {
		if n.ID == s.node.Identity().Node || n.State != "up" || answered == enough {
			continue
		}
		err := s.history.Fill(ctx, clock.Wall, func(ctx context.Context, q json.RawMessage) (json.RawMessage, error) {
			poll.Sleep(ctx, 20*time.Millisecond) // a new node copies a whole year
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			return s.node.AskPeer(ctx, n.ID, q)
		})
		if err == nil {
			answered++
		} else {
			s.log.Debug("cannot copy the history of another node", "node", n.Name, "err", err)
		}
	}
}

func (s *Server) inventory(ctx context.Context) (history.Inventory, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	x := history.Inventory{Volumes: map[uint32]history.Name{}, Space: map[string]history.Space{},
		Sizes: map[uint32]history.Space{}}
	st, err := s.work.Status.Now(ctx)
	if err != nil {
		return x, err
	}
	for i := range st.Volumes {
		v := &st.Volumes[i]
		x.Volumes[uint32(v.ID)] = history.Name{Name: v.Name, Address: v.Address}
		x.Sizes[uint32(v.ID)] = history.Space{Allocated: v.AllocatedBytes, Written: v.WrittenBytes}
	}
	addSpace := func(class string, c *report.Capacity) {
		if c != nil && c.RawBytes > 0 {
			x.Space[class] = history.Space{Allocated: c.AllocatedBytes, Written: c.WrittenBytes, Free: c.FreeBytes}
		}
	}
	addSpace("", st.Capacity)
	for i := range st.Classes {
		addSpace(string(st.Classes[i].Class), &st.Classes[i].Capacity)
	}
	return x, nil
}

// An alert begins a week before the disks are full. It ends later, so that it does not flap.
const fillingAlertDays, fillingClearDays = 7, 10

// fillingAlerts has the classes that alert. The whole cluster has the empty name.
type fillingAlerts map[string]bool

// update sets and clears the notices. Their text has no figures, so that it is the same on all
// nodes, and the status shows it once.
func (alerts fillingAlerts) update(trends []lowlevel.Trend, setNotice func(key, what, do string)) {
	now := fillingAlerts{}
	for _, t := range trends {
		limit := float64(fillingAlertDays)
		if alerts[t.Class] {
			limit = fillingClearDays
		}
		if t.FullInDays != nil && *t.FullInDays <= limit {
			now[t.Class] = true
		}
	}
	names := func(class string) (key, subject string) {
		if class == "" {
			return "filling", "the cluster"
		}
		return "filling-" + class, "class " + class
	}
	for class := range alerts {
		if key, _ := names(class); !now[class] {
			setNotice(key, "", "")
			delete(alerts, class)
		}
	}
	for class := range now {
		if key, subject := names(class); !alerts[class] {
			setNotice(key, subject+" will be full within about a week if it keeps growing as in the last days",
				"add disks (clade disk add), or delete volumes or snapshots; for the forecast: clade df")
			alerts[class] = true
		}
	}
}
