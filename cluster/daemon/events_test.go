package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core"
	"clade/cluster/core/events"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/raid"
)

func (n *labNode) name() string { return fmt.Sprint("n", n.index+1) }

func (n *labNode) eventsOf(kinds ...string) []api.Event {
	return n.r.Events().Newest(events.Filter{Kinds: kinds}, api.EventsMax).Events
}

func TestEveryNodeAccountsForEveryFailoverAndCommand(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	var failed []string
	for range 3 {
		owner := l.owner(1)
		owner.kill()
		failed = append(failed, owner.name())
		other := l.nodes[(slices.Index(l.nodes, owner)+1)%3]
		other.r.Said(events.Command(0, "while "+owner.name()+" is down", "root", other.name(), nil))
		other.until("another node serves the volume", func(s *report.LocalStatus) bool {
			v := volumeIn(s, 1)
			return v.Active && v.OwnerName != owner.name()
		})
		owner.start()
		l.allUp()
		other.until("the volume is healthy", func(s *report.LocalStatus) bool {
			return volumeIn(s, 1).Health == "healthy"
		})
	}
	l.must(l.nodes[0].r.Events().Ready(l.within(patience)))
	// Under load there may be more failovers, and stopping the nodes one by one causes some, too.
	want := l.nodes[0].eventsOf(api.EventFailover, api.EventHandoff)
	missing := failed
	for i, e := range want {
		if i > 0 && (e.FromNode != want[i-1].Node || e.Epoch <= want[i-1].Epoch) {
			t.Errorf("%+v does not follow %+v", e, want[i-1])
		}
		if len(missing) > 0 && e.Kind == api.EventFailover && e.FromNode == missing[0] {
			missing = missing[1:]
		}
	}
	if len(missing) > 0 {
		t.Fatalf("after %v have failed: %+v", failed, want)
	}
	agree := func() {
		t.Helper()
		for _, n := range l.nodes {
			n.until("it has all events, once", func(s *report.LocalStatus) bool {
				have := n.eventsOf(api.EventFailover, api.EventHandoff)
				commands := slices.DeleteFunc(n.eventsOf(api.EventCommand), func(e api.Event) bool {
					return e.By != "root"
				})
				return len(have) >= len(want) && reflect.DeepEqual(have[:len(want)], want) && len(commands) == 3 &&
					slices.ContainsFunc(s.Past, func(x report.Story) bool { return x.Failure })
			})
		}
	}
	agree()
	for _, n := range l.nodes {
		n.kill()
	}
	if err := os.Remove(filepath.Join(l.nodes[1].dir, datadir.EventsFile)); err != nil {
		t.Fatal(err)
	}
	l.startAll()
	agree()
}

func TestEventsAboutManyBlocksAreCombined(t *testing.T) {
	x, now := &recorder{last: map[eventObject]repeats{}}, time.Now()
	var recorded []string
	offer := func(c core.Event, message string) {
		if e := (api.Event{Message: message}); !x.isRepeat(&c, &e, now) {
			recorded = append(recorded, e.Message)
		}
	}
	for block := range 300 {
		offer(core.Event{Owner: raid.EventRepaired, Disk: 1}, fmt.Sprint("disk 1 block ", block))
		offer(core.Event{Owner: raid.EventRepaired, Disk: 2}, fmt.Sprint("disk 2 block ", block))
		offer(core.Event{Owner: raid.EventUnreadable, Disk: 1}, fmt.Sprint("lost block ", block))
	}
	offer(core.Event{Disk: 1}, "disk 1 failed")
	if !slices.Equal(recorded, []string{"disk 1 block 0", "disk 2 block 0", "lost block 0", "disk 1 failed"}) {
		t.Fatalf("recorded %q", recorded)
	}
	now = now.Add(repeatAfter)
	offer(core.Event{Owner: raid.EventRepaired, Disk: 1}, "disk 1 block 300")
	if last := recorded[len(recorded)-1]; !strings.Contains(last, "299 more") {
		t.Errorf("the next event does not count the omitted ones: %s", last)
	}
}
