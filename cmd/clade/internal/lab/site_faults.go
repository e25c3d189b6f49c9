//go:build linux

package lab

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
	"clade/store/device"
)

// siteFault is a fault whose arguments are not just a node.
type siteFault struct {
	usage  string
	args   int
	inject func(l *lab.Lab, args []string) error
}

var siteFaults = map[string]siteFault{
	"cut-link":  {"clade lab fault cut-link", 0, func(l *lab.Lab, _ []string) error { return l.CutLink() }},
	"heal-link": {"clade lab fault heal-link", 0, func(l *lab.Lab, _ []string) error { return l.HealLink() }},
	"delay-link": {"clade lab fault delay-link TIME", 1, func(l *lab.Lab, args []string) error {
		return withDuration(args[0], l.DelayLink)
	}},
	"delay-racks": {"clade lab fault delay-racks TIME", 1, func(l *lab.Lab, args []string) error {
		return withDuration(args[0], l.DelayRacks)
	}},
	"clock-ahead":  {"clade lab fault clock-ahead NODE TIME", 2, jumpClock(1)},
	"clock-behind": {"clade lab fault clock-behind NODE TIME", 2, jumpClock(-1)},
	"cap-disks":    {"clade lab fault cap-disks NODE IOPS[,RATE]", 2, capDisks},
	"slow-log":     {"clade lab fault slow-log NODE TIME", 2, forNodeAndTime((*lab.Lab).SlowLog)},
	"stall-disks":  {"clade lab fault stall-disks NODE TIME", 2, forNodeAndTime((*lab.Lab).StallDisks)},
	"flap-san":     {"clade lab fault flap-san NODE TIME", 2, forNodeAndTime((*lab.Lab).FlapSAN)},
	"slow-card":    {"clade lab fault slow-card NODE TIME", 2, forNodeAndTime((*lab.Lab).SlowCard)},
	"slow-cluster": {"clade lab fault slow-cluster NODE RATE", 2, func(l *lab.Lab, args []string) error {
		var rate lab.BitRate
		if err := rate.Set(args[1]); err != nil {
			return &lab.UsageError{Err: err}
		}
		return l.SlowCluster(args[0], rate)
	}},
	"image": {"clade lab fault image NODE[,NODE]", 1, func(l *lab.Lab, args []string) error {
		return l.TakeImages(strings.Split(args[0], ",")...)
	}},
	"restore":        {"clade lab fault restore NODE[,NODE]", 1, restore(lab.WholeMachine)},
	"restore-system": {"clade lab fault restore-system NODE[,NODE]", 1, restore(lab.SystemDisk)},
	"restore-disks":  {"clade lab fault restore-disks NODE[,NODE]", 1, restore(lab.DataDisks)},
	"ignore-flushes": {"clade lab fault ignore-flushes NODE[,NODE]", 1, func(l *lab.Lab, args []string) error {
		return l.IgnoreFlushes(strings.Split(args[0], ",")...)
	}},
	"lose-cache": {"clade lab fault lose-cache NODE[,NODE] PERCENT", 2, loseCache},
}

func loseCache(l *lab.Lab, args []string) error {
	percent, err := strconv.Atoi(strings.TrimSuffix(args[1], "%"))
	if err != nil || percent < 1 || percent > 100 {
		return &lab.UsageError{Err: fmt.Errorf("percent %q: write a number from 1 to 100", args[1])}
	}
	rnd := rand.New(rand.NewPCG(rand.Uint64(), 0))
	_, err = l.LoseCaches(float64(percent)/100, rnd, strings.Split(args[0], ",")...)
	return err
}

func forNodeAndTime(inject func(*lab.Lab, string, time.Duration) error) func(*lab.Lab, []string) error {
	return func(l *lab.Lab, args []string) error {
		return withDuration(args[1], func(d time.Duration) error { return inject(l, args[0], d) })
	}
}

func restore(part lab.ImagePart) func(*lab.Lab, []string) error {
	return func(l *lab.Lab, args []string) error { return l.RestoreImages(part, strings.Split(args[0], ",")...) }
}

func capDisks(l *lab.Lab, args []string) error {
	iopsText, rateText, hasRate := strings.Cut(args[1], ",")
	iops, err := strconv.ParseInt(iopsText, 10, 64)
	var rate uint64
	if err == nil && hasRate {
		rate, err = config.ParseSize(strings.TrimSuffix(rateText, "/s"))
	}
	if err != nil {
		return &lab.UsageError{Err: fmt.Errorf("caps %q: write 100 for IOPS, or 3000,125MB with a rate", args[1])}
	}
	return l.CapDisks(args[0], device.Caps{IOPS: iops, BytesPerSecond: int64(rate)})
}

func jumpClock(sign time.Duration) func(*lab.Lab, []string) error {
	return func(l *lab.Lab, args []string) error {
		return withDuration(args[1], func(d time.Duration) error { return l.JumpClock(args[0], sign*d) })
	}
}

func withDuration(text string, do func(time.Duration) error) error {
	var d config.Duration
	if err := d.UnmarshalText([]byte(text)); err != nil {
		return &lab.UsageError{Err: err}
	}
	return do(time.Duration(d))
}

// faultInjector checks the arguments of 'clade lab fault', and returns what injects the fault.
func faultInjector(fault lab.Fault, args []string) (func(*lab.Lab) error, error) {
	f, found := siteFaults[string(fault)]
	if !found {
		f = siteFault{"clade lab fault FAULT NODE", 1,
			func(l *lab.Lab, args []string) error { return l.Do(fault, args[0]) }}
	}
	if len(args) != f.args {
		return nil, &lab.UsageError{Err: errors.New("wrong number of arguments; write: " + f.usage)}
	}
	return func(l *lab.Lab) error { return f.inject(l, args) }, nil
}

// relayCommand is the process behind delay-link and delay-racks.
func relayCommand() *cobra.Command {
	return &cobra.Command{Use: "relay DELAY", Hidden: true, Args: cli.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return withDuration(args[0], lab.Relay) }}
}

// cardCommand is the process behind slow-card.
func cardCommand() *cobra.Command {
	return &cobra.Command{Use: "card PERIOD NAMESPACE INTERFACE", Hidden: true, Args: cli.ExactArgs(3),
		RunE: func(_ *cobra.Command, args []string) error {
			return withDuration(args[0], func(d time.Duration) error { return lab.RunCard(d, args[1], args[2]) })
		}}
}
