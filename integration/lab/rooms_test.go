package lab

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"clade/integration/manual"
)

// followRacksPage runs the commands of a section of docs/operate/racks.md on the witness. Each
// command that can be repeated is, until it prints the lines that the page shows.
func followRacksPage(t *testing.T, l *Lab, heading string) {
	t.Helper()
	_, section, _ := strings.Cut(manual.Page(t, "docs/operate/racks.md").String(), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	steps := manual.StepsOf(section)
	if len(steps) == 0 {
		t.Fatalf("the section %q has no commands", heading)
	}
	for _, s := range steps {
		for _, command := range s.Commands {
			if strings.Contains(command, "volume create") || strings.Contains(command, "--confirm") {
				must(t, printsOnLastNode(t, l, command, s.Output))
			} else {
				awaitOutput(t, l, command, s.Output)
			}
		}
	}
}

// printsOnLastNode runs a command, and returns an error unless it prints every line of want.
func printsOnLastNode(t *testing.T, l *Lab, command, want string) error {
	last := len(l.Nodes) - 1
	out, err := l.Run(within(t, ample), last, append(strings.Fields(command)[1:], l.via(l.Nodes[last].Name)...))
	for line := range strings.Lines(want) {
		if !strings.Contains(plain(out), plain(line)) {
			return errors.Join(err, fmt.Errorf("%s prints no %q:\n%s", command, line, out))
		}
	}
	if command == "clade status" { // its exit code is the cluster's health
		return nil
	}
	return err
}

// blackholesBetweenRooms adds or deletes routes that drop the cluster's traffic between the rooms.
func blackholesBetweenRooms(t *testing.T, l *Lab, change func(*netlink.Handle, *netlink.Route) error) {
	for from := range l.Spec.Nodes {
		s, err := openSpace(l.nodeNamespace(from))
		must(t, err)
		for to := range l.Spec.Nodes {
			if l.Nodes[from].Rack != l.Nodes[to].Rack {
				dst := netlink.NewIPNet(net.ParseIP(l.clusterIP(to)))
				must(t, change(s.handle, &netlink.Route{Dst: dst, Type: unix.RTN_BLACKHOLE}))
			}
		}
		s.close()
	}
}

// The rooms are cut apart, and the winner is then lost. The other room is salvaged, is written to,
// and resyncs the winner when that returns after all.
func TestDisasterInTwoRooms(t *testing.T) {
	t.Parallel()
	spec := twoRooms
	spec.Slots = -1
	spec.DiskBytes = 2 * gib
	l := newLab(t, spec)
	followRacksPage(t, l, "Set up two rooms and a witness")
	host := openHost(t, l)
	pattern := func(text string) []byte { return bytes.Repeat([]byte(text), mib)[:4*mib] }
	write := func(text string) {
		must(t, clientOf(t, host, l, 1).WriteAt(within(t, ample), pattern(text), 0))
	}
	expect := func(text string) { // with a new MAC, because earlier hosts are fenced
		t.Helper()
		got := make([]byte, 4*mib)
		must(t, clientOf(t, host, l, 1).ReadAt(within(t, ample), got, 0))
		if !bytes.Equal(got, pattern(text)) {
			t.Fatalf("the volume does not hold %q; it begins with %q", text, got[:32])
		}
	}
	write("in the snapshot")
	must(t, printsOnLastNode(t, l, "clade snapshot create db early", ""))
	write("in both rooms")
	awaitOutput(t, l, "clade status", "any one rack may fail or stop now")

	blackholesBetweenRooms(t, l, (*netlink.Handle).RouteAdd)
	followRacksPage(t, l, "When the rooms are cut apart")
	write("only in the east.")
	must(t, l.Do(FaultPowerLoss, "a")) // the lab's name for the east room
	blackholesBetweenRooms(t, l, (*netlink.Handle).RouteDel)
	awaitOutput(t, l, "clade status", "rack east is down")
	followRacksPage(t, l, "Salvage the rack that fell behind")
	expect("in both rooms")

	write("afterwards.")
	must(t, l.Do(FaultRestart, "a"))
	awaitOutput(t, l, "clade status", "any one rack may fail or stop now")
	must(t, l.Do(FaultPowerLoss, "b"))
	expect("afterwards.")
	awaitOutput(t, l, "clade snapshot list db", "early")
}
