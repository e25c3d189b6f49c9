//go:build linux

package host

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/host/blockdev"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// hostProblem is something that is wrong on a host, with the next command.
type hostProblem struct {
	What string `json:"what"`
	Do   string `json:"do"`
}

// judgeHost says what is wrong on a host, from its own state and the targets' answers. asked are the interfaces on which targets were
// asked, unused those where targets answer but which the driver does not use.
func judgeHost(s *hostState, asked, unused []string, answers []*hostAnswer) (out []hostProblem) {
	add := func(do, what string, args ...any) { out = append(out, hostProblem{fmt.Sprintf(what, args...), do}) }
	if !s.overNBD {
		s.judgeOptions(add)
	}
	for _, name := range asked {
		if nic, ok := s.nics[name]; ok && !nic.up {
			add("ip link set "+name+" up", "The interface %s is down.", name)
		}
	}
	if len(unused) > 0 {
		add("clade host setup", "Volumes also answer on %s, which the driver does not use: a path is missing.", strings.Join(unused, ", "))
	}
	if len(asked) > 0 && len(answers)+len(s.devices) == 0 {
		add("clade status", "No volume answers on %s. Is the shelf on, is this the right interface, and may this host use a volume?",
			strings.Join(asked, ", "))
	}
	small := map[string]bool{}
	serials := map[string][]*hostAnswer{}
	for _, a := range answers {
		nic := s.nics[a.nic]
		switch {
		case a.serial == "":
			add(refusal.Command("initiator", "identify", "-i", a.nic, a.volume),
				"%s is found on %s, but does not answer there: its reads and writes hang.", a.volume, a.nic)
		case !a.whole && a.tried > 2:
			add("ip link set "+a.nic+" mtu 1500; echo > /dev/etherd/discover",
				"%s answers on %s, but frames of %d bytes are lost on the way: each read hangs. Every port of the SAN needs an MTU of 9000. Until then use small frames.", a.volume, a.nic, a.tried*512+36)
		case a.tried < a.most && nic.mtu > 0 && !small[a.nic]:
			small[a.nic] = true
			add("ip link set "+a.nic+" mtu 9000", "%s has an MTU of %d, but the volumes there take frames of %d bytes, which are about twice as fast. Set it in the system's network configuration, too.", a.nic, nic.mtu, a.most*512+36)
		}
		if a.serial != "" && !slices.ContainsFunc(serials[a.volume], func(b *hostAnswer) bool { return a.serial == b.serial }) {
			serials[a.volume] = append(serials[a.volume], a)
		}
	}
	for i := range s.devices {
		s.devices[i].judgeLinks(add, serials[s.devices[i].name])
	}
	for _, a := range answers {
		if twins := serials[a.volume]; len(twins) > 1 {
			delete(serials, a.volume)
			add(refusal.Command("initiator", "discover", "-i", a.nic),
				"Two targets answer as %s: serial %s from %s, and serial %s from %s. Writes go to both. Switch "+
					"one of them off, and give it another shelf number.",
				a.volume, twins[0].serial, cli.MACText(twins[0].mac), twins[1].serial, cli.MACText(twins[1].mac))
		}
	}
	for i := range s.devices {
		d := &s.devices[i]
		d.judge(add, len(asked) == 0 || slices.ContainsFunc(answers, func(a *hostAnswer) bool { return a.volume == d.name }))
	}
	return out
}

// judgeOptions checks whether the driver is loaded, with the right options.
func (s *hostState) judgeOptions(add func(do, what string, args ...any)) {
	const setup = "clade host setup"
	if !s.available {
		add("clade host connect --help", "No volume is connected, and this kernel has no AoE driver. "+
			"Connect volumes over NVMe/TCP, or on a SAN over NBD.")
		return
	}
	if s.loaded == nil {
		add(setup, "The AoE driver is not loaded.")
		return
	}
	for _, name := range []string{"aoe_deadsecs", "aoe_iflist"} {
		if want, ok := s.wanted[name]; ok && want != s.loaded[name] {
			add(setup, "The loaded driver has %s=%q, but /etc/modprobe.d says %q. It was loaded before that was written.", name, s.loaded[name], want)
			return
		}
	}
	dead, err := strconv.Atoi(s.loaded["aoe_deadsecs"])
	switch {
	case err != nil:
	case dead == 0:
		add(setup, "The driver never abandons a path (aoe_deadsecs=0): "+
			"requests sent to a dead path hang until it is back.")
	case dead <= 600:
		add(setup, "The driver fails a volume after %s without an answer. "+
			"A file system on it then stays broken until it is mounted again.",
			time.Duration(dead)*time.Second)
	}
}

// judgeLinks compares the names that udev gave a device with the volume that answers. They stay when the volume is deleted and another one
// has its address.
func (d *hostDevice) judgeLinks(add func(do, what string, args ...any), answers []*hostAnswer) {
	if len(answers) != 1 || len(d.links) == 0 || slices.ContainsFunc(d.links, func(l string) bool {
		return strings.HasSuffix(l, "_"+strings.ReplaceAll(answers[0].serial, " ", "_"))
	}) {
		return
	}
	do := "udevadm trigger --action=change --sysname-match='etherd!" + d.name + "*'"
	for _, m := range d.mounts {
		do = "umount " + m[1] + "; " + do
	}
	if d.used && len(d.mounts) == 0 {
		do = "stop what uses it (lsblk /dev/etherd/" + d.name + "), then: " + do
	}
	add(do, "%s is another volume now (serial %s), but its names in /dev/disk are those of a deleted one: %s.", d.name, answers[0].serial,
		strings.Join(d.links, ", "))
}

// judge checks a device of the driver.
func (d *hostDevice) judge(add func(do, what string, args ...any), answers bool) {
	again := "echo > /dev/etherd/discover"
	if len(d.mounts) > 0 {
		again += "; sleep 1"
		for _, m := range d.mounts {
			again = "umount " + m[1] + "; " + again + "; mount " + m[0] + " " + m[1]
		}
	} else if d.used {
		again = "stop what uses it (lsblk /dev/etherd/" + d.name + "), then: " + again
	}
	switch {
	case d.down && answers:
		add(again, "The driver marked %s as failed after a timeout. It answers again, "+
			"but has to be closed everywhere on this host before it comes back.", d.name)
	case d.down:
		add("clade status", "The driver marked %s as failed, and it does not answer. When it does again: %s.",
			d.name, again)
	case !answers && d.used:
		add("clade status", "%s does not answer, so I/O to it waits. Programs that look at all disks, "+
			"such as pvcreate, hang as well.", d.name)
	case !answers && len(d.opened) > 0:
		add("clade status", "%s does not answer, and this waits for it: %s. So will other programs that look at all disks, such as pvcreate.", d.name,
			strings.Join(d.opened, ", "))
	case !answers:
		// The driver takes the name of one device as the beginning of others' names, and forgets also those that are mounted. "all" leaves open ones alone.
		add("echo all > /dev/etherd/flush; echo > /dev/etherd/discover",
			"%s does not answer, and nothing uses it. Programs that look at all disks, such as pvcreate, will hang. "+
				"This command removes all volumes that are not open, and rediscovers those that answer.", d.name)
	}
}

// hostReport is the result of host check.
type hostReport struct {
	Interfaces []string      `json:"interfaces"`
	Volumes    []string      `json:"volumes"`
	NVMe       []string      `json:"nvme,omitempty"` // devices
	Problems   []hostProblem `json:"problems"`
}

func (h *hostOptions) checkCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "check",
		Short: "Diagnose AoE and NVMe problems on this host, and suggest fixes",
		Long: `Diagnose AoE problems on this host, and suggest fixes: options of the driver that
are not in effect, a wrong MTU, large frames that are lost on the way, volumes that
do not answer, devices that the driver has failed, two targets with one address, names
of a deleted volume, interfaces that volumes answer on and the driver does not use.
For NVMe volumes it reports paths that are down or missing, detached volumes, and
unsafe driver settings.

It uses the interfaces that the driver uses, or those named with --interface. It
changes nothing, neither on this host nor on a volume. The exit code is 4 if anything
is wrong.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := h.check(cmd.Context())
			if err != nil {
				return err
			}
			if err := h.Print(cmd, r, r.print); err != nil {
				return err
			}
			if len(r.Problems) > 0 {
				return refusal.Fail(refusal.Refused, "", "%d found", len(r.Problems))
			}
			return nil
		},
	}
}

func (h *hostOptions) check(ctx context.Context) (*hostReport, error) {
	s := readHost(h.root)
	r := &hostReport{Interfaces: h.Interfaces, Volumes: []string{}, Problems: []hostProblem{}}
	if err := h.checkNVMe(ctx, r); err != nil {
		return nil, err
	}
	usesNVMe := len(r.NVMe)+len(r.Problems) > 0
	overSAN, _ := filepath.Glob(filepath.Join(h.root, deviceDir("e*"))) // the pattern is valid
	if usesNVMe && len(h.Interfaces)+len(s.wanted)+len(s.devices)+len(overSAN) == 0 {
		return r, nil
	}
	s.overNBD = len(overSAN) > 0 && len(s.devices)+len(s.wanted) == 0 && s.loaded == nil
	var unused []string
	if len(r.Interfaces) == 0 {
		found, err := h.answering()
		if err != nil {
			return nil, err
		}
		if r.Interfaces = s.listed(s.loaded); len(r.Interfaces) == 0 {
			r.Interfaces = slices.Clone(found)
		}
		if len(r.Interfaces) == 0 && h.running() { // nodes may be heard where no volume answers
			r.Interfaces, _, _ = blockdev.FindInterfaces(ctx, nil)
		}
		unused = slices.DeleteFunc(found, func(name string) bool { return slices.Contains(r.Interfaces, name) })
	}
	if len(r.Interfaces)+len(s.wanted)+len(s.devices)+len(overSAN) == 0 && s.loaded == nil {
		r.add("clade host connect VOLUME --transport nvme --nvme NODE",
			"No volume is connected, and no AoE target answers. On a SAN, check the link and run clade host setup. "+
				"Without a SAN, use NVMe/TCP.")
		return r, nil
	}
	var answers []*hostAnswer
	if len(r.Interfaces) > 0 {
		o := *h.Options
		o.Interfaces = r.Interfaces
		ports, _, err := o.OpenPorts()
		if err != nil {
			return nil, err
		}
		answers = askVolumes(ports)
		r.Interfaces = nil
		for _, p := range ports {
			r.Interfaces = append(r.Interfaces, p.Name())
			_ = p.Close() // it was only read
		}
	}
	for _, a := range answers {
		if !slices.Contains(r.Volumes, a.volume) {
			r.Volumes = append(r.Volumes, a.volume)
		}
	}
	r.Problems = append(r.Problems, judgeHost(s, r.Interfaces, unused, answers)...)
	if h.running() {
		state, _ := nodeFile.state(h.root) // a file that cannot be read is written anew
		judgeNode(ownNode(), state == fileWanted, r.add)
	}
	return r, nil
}

const printedVolumesMax = 64

func (r *hostReport) print(w io.Writer) {
	if len(r.Volumes) > printedVolumesMax {
		fmt.Fprintf(w, "%d volumes answer on %s; --json lists them.\n", len(r.Volumes),
			strings.Join(r.Interfaces, ", "))
	} else if len(r.Volumes) > 0 {
		fmt.Fprintf(w, "Volumes that answer on %s: %s\n", strings.Join(r.Interfaces, ", "), strings.Join(r.Volumes, " "))
	}
	if len(r.NVMe) > 0 {
		fmt.Fprintf(w, "Connected over NVMe: %s\n", cli.Plural(len(r.NVMe), "volume"))
	}
	if len(r.Problems) == 0 {
		fmt.Fprintln(w, "No problems found.")
	}
	for _, p := range r.Problems {
		fmt.Fprintln(w, cli.Wrap("! "+p.What, "  ", cli.Columns))
		fmt.Fprintln(w, "  -> "+p.Do)
	}
}
