package torture

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/poll"
	"clade/integration/lab"
)

// eventsMax is how long the nodes may take to exchange the events that some of them lack.
const eventsMax = time.Minute

// takeover is a line of a node's log, which is written independently of the events.
type takeover struct {
	node        string
	slot, epoch uint64
	restarted   bool // the node has begun another lease term since it last took this volume over
}

var takeoverLine = regexp.MustCompile(`msg="taking over volume" .*\bslot=(\d+) epoch=(\d+)`)

// takeoversIn returns the takeovers in a node's log.
func takeoversIn(node, log string) (all []takeover) {
	owned := map[uint64]bool{} // slots, in this lease term
	for line := range strings.Lines(log) {
		if strings.Contains(line, `msg="lease term started"`) {
			clear(owned)
		}
		if m := takeoverLine.FindStringSubmatch(line); m != nil {
			slot, _ := strconv.ParseUint(m[1], 10, 64) // the pattern admits only digits
			epoch, _ := strconv.ParseUint(m[2], 10, 64)
			all = append(all, takeover{node: node, slot: slot, epoch: epoch, restarted: !owned[slot]})
			owned[slot] = true
		}
	}
	return all
}

// accountFor returns an error unless the failovers and handoffs among the events lead from each
// owner of a volume to the next, in order, and include every change of owner in the nodes' logs.
func accountFor(shelf uint16, takeovers []takeover, events []api.Event) error {
	type epochOf struct {
		address string
		epoch   uint64
	}
	newest, owners := map[string]api.Event{}, map[epochOf]string{}
	for _, e := range events {
		// Only a recovery leaves a volume without a previous owner.
		before, known := newest[e.Address]
		if known && (e.Epoch <= before.Epoch || (e.FromNode != before.Node && e.FromNode != "")) {
			return fmt.Errorf("%q (epoch %d) follows %q (epoch %d)", e.Message, e.Epoch, before.Message, before.Epoch)
		}
		newest[e.Address], owners[epochOf{e.Address, e.Epoch}] = e, e.Node
	}
	slices.SortFunc(takeovers, func(a, b takeover) int {
		return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.epoch, b.epoch))
	})
	for i := 1; i < len(takeovers); i++ {
		before, t := takeovers[i-1], takeovers[i]
		address := fmt.Sprintf("e%d.%d", shelf, t.slot)
		if t.slot != before.slot || (t.node == before.node && !t.restarted) || t.epoch == before.epoch {
			continue
		}
		if owners[epochOf{address, t.epoch}] != t.node {
			return fmt.Errorf("no event says that %s took %s over at epoch %d", t.node, address, t.epoch)
		}
	}
	return nil
}

// checkEvents requires every node to account for all failovers, also after all have restarted.
func (r *run) checkEvents(ctx context.Context) {
	r.say("the events are compared with the logs")
	before, err := r.awaitFailovers(ctx, nil)
	if err == nil {
		r.say("all nodes restart, and must still have the events")
		err = r.restartAll(ctx)
	}
	if err == nil {
		_, err = r.awaitFailovers(ctx, before)
	}
	if err != nil && ctx.Err() == nil {
		r.note("the events do not account for every failover", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.OwnerChanges = len(before)
}

func (r *run) restartAll(ctx context.Context) error {
	if err := r.lab.Do(lab.FaultPowerLoss, lab.AllNodes); err != nil {
		return err
	}
	if err := r.lab.Do(lab.FaultRestart, lab.AllNodes); err != nil {
		return err
	}
	return r.healthy(ctx)
}

// awaitFailovers repeats failovers until it succeeds, because a volume may be moving right now.
func (r *run) awaitFailovers(ctx context.Context, earlier []api.Event) ([]api.Event, error) {
	for until := time.Now().Add(eventsMax); ; {
		events, err := r.failovers(ctx, earlier)
		if err == nil || time.Now().After(until) || !poll.Sleep(ctx, time.Second) {
			return events, err
		}
	}
}

// failovers returns the failovers and handoffs if all nodes list the same ones, if these begin with
// the earlier ones, and if they account for the nodes' logs.
func (r *run) failovers(ctx context.Context, earlier []api.Event) (first []api.Event, _ error) {
	var takeovers []takeover
	for _, node := range r.lab.NodeNames() {
		log, err := os.ReadFile(r.lab.LogPath(node))
		if err != nil {
			return nil, err
		}
		takeovers = append(takeovers, takeoversIn(node, string(log))...)
	}
	takeovers = slices.DeleteFunc(takeovers, func(t takeover) bool { return r.isClone(int(t.slot)) })
	cloneAddress := fmt.Sprintf("e%d.%d", r.lab.Spec.Shelf, r.cloneSlot())
	if len(takeovers) == 0 {
		return nil, fmt.Errorf("no line of the logs matches %s", takeoverLine)
	}
	same := func(a, b api.Event) bool { return a.ID == b.ID }
	for i, node := range r.lab.NodeNames() {
		var events []api.Event
		raw, err := r.lab.EventsJSON(ctx, node, api.EventFailover, api.EventHandoff)
		if err == nil {
			err = json.Unmarshal(raw, &events)
		}
		if err == nil {
			events = slices.DeleteFunc(events, func(e api.Event) bool { return e.Address == cloneAddress })
			err = accountFor(r.lab.Spec.Shelf, takeovers, events)
		}
		switch {
		case err != nil:
			return nil, fmt.Errorf("clade events of %s: %w", node, err)
		case !slices.EqualFunc(events[:min(len(events), len(earlier))], earlier, same):
			return nil, fmt.Errorf("%s lists other events than before the restart", node)
		case i > 0 && !slices.EqualFunc(events, first, same):
			return nil, fmt.Errorf("%s lists other events than the first node", node)
		}
		first = events
	}
	return first, nil
}
