package fence

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"clade/cluster/api"
	"clade/cluster/host/machine"
	"clade/cmd/clade/internal/cli"
)

const (
	actionOn       = "on"
	actionOff      = "off"
	actionStatus   = "status"
	actionMonitor  = "monitor"
	actionList     = "list"
	actionValidate = "validate-all"
	actionMetadata = "metadata"
	actionCheck    = "check" // not for Pacemaker
)

// actions are those of the metadata. There is no reboot, so Pacemaker takes off for it.
var actions = []string{actionOn, actionOff, actionStatus, actionMonitor, actionList, actionValidate, actionMetadata}

// The ways to fence.
const (
	viaAPI         = "api"
	viaReservation = "reservation"
)

const secondsMax = 3600

var errNoVolume = errors.New("no volume is named: give --volumes, as in e7.1,e7.2")

// options is what the agent is asked.
type options struct {
	cluster        Cluster
	action         string
	plug, nodename string
	self           string
	volumeList     string
	via            string
	transport      string
	keyFile        string
	stateDir       string
	delay, timeout uint // seconds
	resetVolume    string
	resetWait      uint // seconds
}

// addFlags defines all options. On standard input and in the metadata they have underscores for dashes.
func (o *options) addFlags(f *pflag.FlagSet) {
	f.StringVarP(&o.action, "action", "o", actionOff, "what to do: "+strings.Join(actions, ", "))
	f.StringVarP(&o.plug, "plug", "n", "", "the host to fence or unfence, by its name in 'clade host list'")
	f.StringVar(&o.nodename, "nodename", "", "the same, if plug is not given")
	f.StringVar(&o.volumeList, "volumes", "", "the volumes that the hosts share, by address or name, separated by commas")
	f.StringVar(&o.via, "via", viaAPI,
		"how to fence: api, or reservation for NVMe/TCP volumes, given as devices or names in /dev/clade")
	f.StringVar(&o.cluster.API, "api", "", "admin API of the storage nodes, as https://host:port, separated by commas: any that works is used")
	f.StringVar(&o.cluster.TokenFile, "token-file", "", "file with a token of the role fence or admin, for https")
	f.StringVar(&o.cluster.Dir, "dir", "", "without api: data directory of the storage node on this machine (default "+machine.DefaultDir+")")
	f.StringVar(&o.self, "self", "", "name of this machine in 'clade host list' (default: its host name)")
	f.StringVar(&o.stateDir, "state-dir", "/run/"+Program, "where 'on' tells the watchdog script what to check")
	f.StringVar(&o.transport, "transport", transportAuto,
		"how 'on' attaches the host: nvme, or auto for AoE unless the host can only use NVMe/TCP")
	f.StringVar(&o.keyFile, "key-file", "", "file with this machine's NVMe key (default /etc/nvme/hostkey)")
	f.UintVar(&o.delay, "delay", 0, "seconds to wait before fencing")
	f.UintVar(&o.timeout, "power-timeout", 40, "seconds after which an action has failed")
	f.StringVar(&o.resetVolume, "reset-volume", "",
		"with via=reservation: an unused volume that is fenced first, so that the host resets before its I/O fails")
	f.UintVar(&o.resetWait, "reset-wait", 20, "seconds between fencing the reset volume and the others")
	f.BoolP("verbose", "v", false, "has no effect: errors are always explained")
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		name = strings.ReplaceAll(name, "_", "-")
		return pflag.NormalizedName(cmp.Or(otherNames[name], name))
	})
}

// otherNames are what older tools and other agents call the options.
var otherNames = map[string]string{"port": "plug", "option": "action", "devices": "volumes"}

// read takes the options from the command line, or from standard input if that is empty.
func (o *options) read(f *pflag.FlagSet, args []string, in io.Reader) error {
	if err := f.Parse(args); err != nil {
		return fmt.Errorf("%w; see: %s --help", err, Program)
	}
	if f.NArg() > 0 {
		return fmt.Errorf("%q is not an option; write: %s --action ACTION --plug HOST --volumes e7.1",
			f.Arg(0), Program)
	}
	if len(args) == 0 {
		if err := readLines(f, in); err != nil {
			return err
		}
	}
	c := &o.cluster
	if c.Dir == "" {
		c.API = cmp.Or(c.API, os.Getenv("CLADE_API"))
	}
	c.Dir, c.TokenFile = cmp.Or(c.Dir, cli.EnvOr("CLADE_DIR", machine.DefaultDir)), cmp.Or(c.TokenFile, os.Getenv("CLADE_TOKEN_FILE"))
	o.action, o.plug, o.self = strings.ToLower(o.action), cmp.Or(o.plug, o.nodename), cmp.Or(o.self, machine.HostName())
	o.via = strings.ToLower(o.via)
	o.transport = strings.ToLower(o.transport)
	return nil
}

// readLines reads lines of the form name=value. It ignores unknown names: Pacemaker passes its own settings along.
func readLines(f *pflag.FlagSet, in io.Reader) error {
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), "=")
		name, value = strings.TrimSpace(name), strings.Trim(strings.TrimSpace(value), `"`)
		if x := f.Lookup(name); x == nil || x.Value.Type() == "bool" || value == "" {
			continue
		}
		if err := f.Set(name, value); err != nil {
			return fmt.Errorf("%s=%q: write a number of seconds", name, value)
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("options on standard input: %w", err)
	}
	return nil
}

// list splits what is separated by commas or spaces.
func list(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

// volumes returns the volumes as they were named. A path of the Linux driver stands for its address.
func (o *options) volumes() []string {
	return cli.Texts(list(o.volumeList), func(v string) string { return strings.TrimPrefix(v, "/dev/etherd/") })
}

// valid checks the options without asking a node.
func (o *options) valid() error {
	aboutHost := o.action == actionOn || o.action == actionOff || o.action == actionStatus
	switch {
	case o.action == "reboot":
		return errors.New("a host that is fenced by its storage cannot be rebooted: use the action off (in Pacemaker: pcmk_reboot_action=off)")
	case o.action != actionCheck && !slices.Contains(actions, o.action):
		return fmt.Errorf("action %q: choose one of %s", o.action, strings.Join(actions, ", "))
	case o.transport != transportAuto && o.transport != api.TransportNVMe:
		return fmt.Errorf("transport %q: choose nvme, or auto, which prefers AoE", o.transport)
	case o.via != viaAPI && o.via != viaReservation:
		return fmt.Errorf("via %q: choose api or reservation", o.via)
	case aboutHost && o.plug == "":
		return errors.New("no host is named: give --plug HOST")
	case aboutHost && strings.ContainsAny(o.plug, ",; \t"):
		return fmt.Errorf("there is no host %q: name one host at a time", o.plug)
	case (aboutHost || o.action == actionValidate) && len(o.volumes()) == 0:
		return errNoVolume
	case o.resetVolume != "" && o.via != viaReservation:
		return errors.New("reset_volume needs via=reservation")
	case max(o.delay, o.timeout, o.resetWait) > secondsMax:
		return fmt.Errorf("delay, power_timeout and reset_wait are at most %d seconds", secondsMax)
	case o.timeout == 0: // to Pacemaker's tools that means: no limit but the caller's
		o.timeout = secondsMax
	}
	if o.via == viaReservation {
		return o.validViaReservation()
	}
	return o.cluster.valid()
}
