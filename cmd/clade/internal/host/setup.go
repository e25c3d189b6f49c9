//go:build linux

package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/initiator"
)

// hostOptions are the flags of the host commands.
type hostOptions struct {
	*initiator.Options
	root             string
	dry, undo, force bool
	deadAfter        time.Duration
	answering        func() ([]string, error) // finds the interfaces that targets answer on
}

func (h *hostOptions) setupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "Set this host up to use volumes through the kernel's driver, also at boot",
		Long: `Set this host up to use volumes through the kernel's driver, also at boot. It
writes three files, and says what it does:

  /etc/modprobe.d/aoe.conf               the driver waits through long outages
  /etc/udev/rules.d/61-clade-aoe.rules   UUID= in fstab, LVM, mdadm and LUKS find volumes
  /etc/systemd/system/aoe.service        looks for volumes when the network is up

If this host is also a node, it writes a fourth, with which the host can use volumes
while its own node serves them. Then it restarts the node, if no volume stops by that:

  /etc/systemd/system/clade.service.d/own-host.conf

Without --interface the driver gets the interfaces that it uses already, and those
that volumes answer on. Running it again changes only what is different. It changes
nothing if one of the files was written or edited by hand.`,
		Example: "  clade host setup\n  clade host setup -i eth1 -i eth2\n  clade host setup --undo",
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if h.force && !h.undo {
				return refusal.UsageError("--force is for --undo")
			}
			if h.deadAfter < time.Second {
				return refusal.UsageError("--dead-after %s: choose a second or more. The driver never leaves a dead path if it is 0", h.deadAfter)
			}
			if h.undo {
				return h.takeBack(cmd.OutOrStdout())
			}
			return h.setUp(cmd)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&h.dry, "dry-run", false, "show what would be done, and do nothing")
	f.BoolVar(&h.undo, "undo", false, "remove what setup has written, unless volumes are mounted or in /etc/fstab")
	f.BoolVar(&h.force, "force", false, "with --undo: remove it even if volumes are in use")
	f.DurationVar(&h.deadAfter, "dead-after", 24*time.Hour, "how long the driver waits for a volume that does not answer before it fails it")
	return cmd
}

// running says whether the command is about the system that it runs on, and not about an image of one.
func (h *hostOptions) running() bool { return filepath.Clean(h.root) == "/" }

func (h *hostOptions) setUp(cmd *cobra.Command) error {
	w := cmd.OutOrStdout()
	host := readHost(h.root)
	driverless := host.kernel != "" && !host.available
	if driverless && !isNode(h.root) {
		return noDriver()
	}
	var interfaces []string
	var err error
	if !driverless {
		if interfaces, err = h.sanInterfaces(); err != nil {
			return err
		}
	}
	files := h.files(interfaces)
	states := make([]hostFileState, len(files))
	var foreign []string
	for i := range files {
		if states[i], err = files[i].state(h.root); err != nil {
			return err
		}
		if states[i] == fileForeign {
			foreign = append(foreign, filepath.Join(h.root, files[i].path))
		}
	}
	if len(foreign) > 0 {
		return refusal.Fail(refusal.Refused, "Nothing was done. See what it should say: clade host setup --dry-run. Then move it away, as in: mv "+foreign[0]+" "+foreign[0]+".old",
			"written or changed by somebody else: %s", strings.Join(foreign, ", "))
	}
	changed := 0
	for i, f := range files {
		verb := map[hostFileState]string{fileMissing: "wrote  ", fileOurs: "changed", fileWanted: "kept   "}[states[i]]
		if states[i] != fileWanted && !h.dry {
			if err := f.write(h.root); err != nil {
				return err
			}
		}
		enabled, err := f.enable(h.root, h.dry)
		if err != nil {
			return err
		}
		if enabled || states[i] != fileWanted {
			changed++
		}
		if h.dry && states[i] != fileWanted {
			fmt.Fprintf(w, "would write %s: %s\n%s\n", filepath.Join(h.root, f.path), f.why, indented(f.text))
			continue
		}
		fmt.Fprintf(w, "%s %s: %s\n", verb, filepath.Join(h.root, f.path), f.why)
	}
	if warning := lvmWarning(h.root); changed > 0 && warning != "" {
		fmt.Fprintln(w, "\n"+cli.Wrap("! "+warning, "  ", cli.Columns))
	}
	if driverless {
		return errors.Join(h.renew(w), noDriver())
	}
	if h.running() && !h.dry {
		h.apply(w, changed > 0, interfaces)
	}
	if err := h.renew(w); err != nil {
		return err
	}
	if !h.dry {
		fmt.Fprint(w, "\nMount a volume at boot by a line in /etc/fstab, as in:\n  UUID=... /srv ext4 _netdev,nofail,x-systemd.device-timeout=infinity 0 0\nSee whether all is well: clade host check\n")
	}
	return nil
}

// noDriver is the end of a setup for a driver that the kernel does not have.
func noDriver() error {
	return refusal.Fail(refusal.Refused, "Connect volumes over NVMe/TCP or NBD instead: clade host connect --help",
		"this host's kernel has no AoE driver")
}

// renew has this host's node use what setup has given it.
func (h *hostOptions) renew(w io.Writer) error {
	if !h.running() || h.dry || !isNode(h.root) {
		return nil
	}
	node := ownNode()
	if !machine.HasService(context.Background(), machine.DefaultDir) {
		if node != nil && unserved(node) != "" {
			fmt.Fprintln(w, "\n"+cli.Wrap("! systemd does not run this host's node. Give it the rights that "+nodeFile.path+
				" lists, and restart it.", "  ", cli.Columns))
		}
		return nil
	}
	if out, err := exec.Command("systemctl", "daemon-reload").CombinedOutput(); err != nil {
		return refusal.Fail(refusal.Failed, "See why: systemctl status clade", "systemctl daemon-reload: %w\n%s", err, out)
	}
	return renewNode(w, node, restartNode)
}

func indented(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n    ")
}

// apply applies the files to the running system. It prints what fails; that takes effect at the next boot.
func (h *hostOptions) apply(w io.Writer, changed bool, interfaces []string) {
	run := func(name string, args ...string) {
		if _, err := exec.LookPath(name); err != nil {
			return
		}
		if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
			fmt.Fprintf(w, "failed:  %s %s: %s\n", name, strings.Join(args, " "), strings.TrimSpace(string(out)+" "+err.Error()))
		}
	}
	if changed {
		run("systemctl", "daemon-reload")
		run("udevadm", "control", "--reload")
	}
	// The driver may be loaded, with other options, and in use.
	for name, value := range map[string]string{"aoe_deadsecs": fmt.Sprint(int64(h.deadAfter / time.Second)),
		"aoe_iflist": strings.Join(interfaces, " ")} {
		path := filepath.Join(aoeParameters, name)
		old, err := os.ReadFile(path)
		if err != nil || strings.TrimSpace(string(old)) == value {
			continue
		}
		if err := os.WriteFile(path, []byte(value), 0); err != nil {
			fmt.Fprintf(w, "failed:  the loaded driver keeps %s=%s: %v\n", name, strings.TrimSpace(string(old)), err)
			continue
		}
		fmt.Fprintf(w, "set      %s=%s in the loaded driver, which had %q\n", name, value, strings.TrimSpace(string(old)))
	}
	if _, err := os.Stat("/run/systemd/system"); err == nil {
		run("systemctl", "start", "aoe.service")
	} else {
		run("modprobe", "aoe")
	}
	if changed {
		run("udevadm", "trigger", "--action=add", "--subsystem-match=block", "--sysname-match=etherd*")
	}
}

func (h *hostOptions) takeBack(w io.Writer) error {
	if r := relies(h.root); r.any() && !h.force {
		return r.refusal()
	}
	var foreign []string
	found := false
	for _, f := range append(hostFiles(nil, 0), nodeFile) {
		path := filepath.Join(h.root, f.path)
		raw, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if _, body, _ := strings.Cut(string(raw), "\n"); string(raw) != sealed(body) || isLink(path) {
			foreign = append(foreign, path)
			continue
		}
		found = true
		if h.dry {
			fmt.Fprintln(w, "would remove", path)
			continue
		}
		if err := f.remove(h.root); err != nil {
			return err
		}
		fmt.Fprintln(w, "removed", path)
	}
	if found && h.running() && !h.dry {
		for _, args := range [][]string{{"systemctl", "daemon-reload"}, {"udevadm", "control", "--reload"}} {
			_ = exec.Command(args[0], args[1:]...).Run() // it comes with the next boot
		}
		fmt.Fprintln(w, "The loaded driver keeps its options until it is loaded again.")
		if isNode(h.root) {
			fmt.Fprintln(w, "This host's node serves its own host until it is restarted: systemctl restart clade")
		}
	}
	if len(foreign) > 0 {
		return refusal.Fail(refusal.Refused, "Remove it manually if it is not needed.",
			"left alone, as somebody else wrote or changed it: %s",
			strings.Join(foreign, ", "))
	}
	if !found {
		fmt.Fprintln(w, "Nothing to undo.")
	}
	return nil
}
