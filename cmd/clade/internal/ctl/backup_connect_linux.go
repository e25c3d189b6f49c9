package ctl

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"clade/aoe/initiator/nbd"
	"clade/cluster/host/blockdev"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

type backupConnectFlags struct {
	backupSource
	transport string
}

func backupConnectCommand(env *commandEnv) *cobra.Command {
	var f backupConnectFlags
	cmd := &cobra.Command{
		Use: "connect VOLUME[@TIME]", Short: "Present a backup as a block device", Args: cli.ExactArgs(1),
		Aliases: []string{"mount"},
		Long: `Present a backup as a block device of this machine, to get files back without a restore.
The command prints the device, and serves it until you unmount it and press Ctrl-C.

Data is downloaded when it is read, and cached in up to 8 GiB of temporary files. Writes,
such as a journal's replay, also go to a temporary file: the backup never changes.
These files are in TMPDIR, or else in /var/tmp. Reading damaged data gives an I/O error.

TIME selects the newest backup at or before that time or age. Give its zone, such as Z.
With a directory or URL and
--key-file, this command needs no cluster. It needs root, and the module nbd or nbdfuse.`,
		Example: "  clade backup connect db@2026-03-01 --from offsite",
		RunE:    func(cmd *cobra.Command, args []string) error { return f.connectDevice(cmd, env, args[0]) },
	}
	f.add(cmd)
	cmd.Flags().StringVar(&f.transport, "transport", "auto", "nbd, nbdfuse or auto")
	return cmd
}

func (f *backupConnectFlags) connectDevice(cmd *cobra.Command, env *commandEnv, source string) error {
	if err := f.selectName(&f.query.Volume, source); err != nil {
		return err
	}
	transport, err := blockdev.ChooseImageTransport(f.transport)
	if err != nil {
		return err
	}
	dir := cmp.Or(os.Getenv("TMPDIR"), "/var/tmp") // /tmp is often in memory
	scratch, err := nbd.NewScratch(dir)
	if err != nil {
		return refusal.Fail(refusal.Failed, "Name another directory in TMPDIR.", "%w", err)
	}
	defer scratch.Close() //nolint:errcheck // its contents are discarded
	c, err := f.open(cmd.Context(), env.node, false)
	if err != nil {
		return err
	}
	defer env.node.backups().reportDamage(cmd, c)
	b, err := c.find(cmd, f.query, func(text string) { warn(cmd, text) })
	if err != nil {
		return err
	}
	attended, stopWatching := signal.NotifyContext(cmd.Context(), syscall.SIGHUP)
	defer stopWatching()
	ctx, stop := cli.Interruptible(attended)
	defer stop()
	if c.continues(b.Series) {
		defer env.node.backups().pin(cmd.Context(), b)()
	}
	name := b.Volume(f.query.Volume).Name
	image, err := c.OpenImage(ctx, b, name, dir, showWaiting(cmd))
	if err != nil {
		return err
	}
	defer image.Close()
	say := func(format string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), format+"\n", args...) }
	server := &nbd.Server{Exports: []*nbd.Export{{Name: name, Image: image, Scratch: scratch}}, Log: say}
	return blockdev.ServeImage(ctx, transport, server, func(device string) error {
		say("serving %s@%s; writes are temporary. When you are done, unmount it and press Ctrl-C.", name, b.Stamp())
		out := map[string]any{"device": device, "source": name, "time": b.Stamp(), "size_bytes": image.Size()}
		return env.out.print(cmd, out, func(w io.Writer) { fmt.Fprintln(w, device) })
	})
}
