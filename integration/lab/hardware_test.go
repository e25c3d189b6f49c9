package lab

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/vishvananda/netlink"

	"clade/integration/manual"
)

func TestHardwareFlags(t *testing.T) {
	const refused = "refused"
	for args, want := range map[string]string{
		"":                                     "",
		"--link-rate 1gbit":                    " --link-rate 1000Mbit",
		"--link-rate 2.5Gbit/s":                " --link-rate 2500Mbit",
		"--link-rate 100M --link-queue 256KiB": " --link-rate 100Mbit --link-queue 256KiB",
		"--disks 12 --disk-size 8TiB":          " --disks 12 --disk-size 8TiB",
		"--privileged --hard-disks":            " --hard-disks --privileged",
		"--link-rate 1000":                     refused,
		"--link-rate 125MB/s":                  refused,
		"--link-rate 1kbit":                    refused,
		"--link-queue 1MiB":                    refused,
		"--disks 61":                           refused,
		"--disk-size 1":                        refused,
		"--disk-size 0":                        refused,
	} {
		s := Spec{Dir: "/lab"}
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		flags.SetOutput(io.Discard)
		s.HardwareFlags(flags)
		got := refused
		if flags.Parse(strings.Fields(args)) == nil && s.WithDefaults().Validate() == nil {
			got = s.HardwareArgs()
		}
		if got != want {
			t.Errorf("%q gives %q, want %q", args, got, want)
		}
	}
}

func TestNodesRunAsPackaged(t *testing.T) {
	t.Parallel()
	unit := manual.Page(t, "cmd/clade/package/clade.service").String()
	if !strings.Contains(unit, "\nCapabilityBoundingSet=CAP_NET_RAW CAP_SYS_NICE\n") {
		t.Error("the unit's capabilities differ from packagedCapabilities")
	}
	l := newLab(t, Spec{Nodes: 1, Layout: "1+0", Hardware: Hardware{LinkRate: 1e9}})
	s, err := l.AskCluster(within(t, ample))
	must(t, err)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid))
	must(t, err)
	want := fmt.Sprintf("CapEff:\t%016x", packagedCapabilities)
	if !strings.Contains(string(status), want) && !privateToAnotherUser(l.Spec.Binary) {
		t.Errorf("want %s in:\n%s", want, status)
	}
	page, err := http.Get(s.Page)
	must(t, err)
	must(t, page.Body.Close())

	must(t, l.Do(FaultCutSANOneway, "n1")) // replaces the link's token bucket
	must(t, l.Do(FaultHeal, "n1"))
	must(t, l.eachCable(0, true, true, func(s *space, link netlink.Link) error {
		queues, err := s.handle.QdiscList(link)
		must(t, err)
		if bucket, ok := queues[0].(*netlink.Tbf); !ok || bucket.Rate != 1e9/8 {
			return fmt.Errorf("the link has lost its rate: %v", queues)
		}
		return nil
	}))
}
