package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cmd/clade/internal/cli"
)

const hostAddHelp = `Register a host, so that volumes can be attached to it. Give --mac, --nqn or both.

For AoE, give the MAC address of each of its SAN interfaces. 'ip link' on the host shows
them, and 'clade volume clients' shows those that use a volume.

For NVMe/TCP, give the NQN from /etc/nvme/hostnqn on the host. The command generates a
key, and prints only that on standard output. Install it as /etc/nvme/hostkey on the host.
If the host's kernel cannot authenticate, use --no-auth with --from.

Adding the same host again succeeds, and prints the same key. With --replace, --mac
replaces the addresses, and --nqn replaces the NQN and the key. The previous --from
still applies, unless you give another one, or --from any.

A replaced key stays valid for the volumes that are already attached. It expires within
a minute once the host has used the new key, and no connection uses the old one. If the
key was exposed, add --revoke: connections that use it end immediately, and the host
loses those devices.

--attach also attaches the host to a volume, unless that has another host and is not
shared. With --attach, a machine that is already registered keeps its name, and a name
that belongs to another machine gets a suffix. 'clade host connect' prints this command.`

const newKeyAdvice = `its key is new, and paths with the old key cannot reconnect. On the host, install the key
as /etc/nvme/hostkey now, repeat 'clade host connect' for each volume, and verify with
'clade host check'`

const oldKeyAdvice = `its key is new, and the old key stays valid for now. On the host, install the key as
/etc/nvme/hostkey, repeat 'clade host connect' and run 'clade host check'. When
'clade host show' lists no connection with an old key: clade host revoke-key `

const laterLoginsAdvice = `existing connections continue, even with an old key or from an address that is no longer
admitted. To end them, detach the host from its volumes and attach it again`

// fromAny is the value of --from that removes the restriction.
const fromAny = "any"

// hostFlags are the flags of host add.
type hostFlags struct {
	macs    []string
	login   api.HostLogin
	keyFile string
	volume  string
	shared  bool
	replace bool
	dryRun  bool
}

// addedHost is what host add prints as JSON.
type addedHost struct {
	report.HostStatus
	Key string `json:"key,omitempty"`
}

func hostAddCommand(env *commandEnv) *cobra.Command {
	var f hostFlags
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Register a host, so that volumes can be attached to it",
		Args: cli.ExactArgs(1), Long: hostAddHelp,
		Example: `  clade host add web1 --mac 52:54:00:12:34:56,52:54:00:12:34:57
  clade host add web2 --nqn nqn.2026-01.com.example:web2 > web2.key
  clade host add web3 --nqn nqn.2026-01.com.example:web3 --no-auth --from 10.0.2.13`,
		RunE: func(cmd *cobra.Command, args []string) error {
			spec, err := f.spec(cmd, args[0])
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("attach") {
				return f.admit(cmd, env, spec)
			}
			if err := f.keepSource(cmd, env.node, spec); err != nil {
				return err
			}
			if err := env.repeat.checkSameHost(cmd, spec); err != nil {
				return err
			}
			if f.dryRun {
				return f.rehearse(cmd, env, spec)
			}
			h, err := f.register(cmd, env.node, spec)
			if err != nil {
				return err
			}
			if f.login.NoAuth && strings.HasSuffix(h.From, "/0") {
				warn(cmd, "anyone who reaches a node and knows this NQN can use the host's volumes")
			}
			if env.repeat.found() && h.Key != "" && !env.out.json { // standard output may be a key file
				fmt.Fprintln(cmd.OutOrStdout(), h.Key)
				env.repeat.print(cmd.ErrOrStderr())
				return nil
			}
			return env.out.print(cmd, h, func(w io.Writer) {
				if h.Key != "" {
					fmt.Fprintln(w, h.Key)
				}
				if spec.NVMe != nil { // standard output may be a key file
					w = cmd.ErrOrStderr()
				}
				fmt.Fprintf(w, "host %s is registered, with %s\n", h.Name, hostText(&h.HostStatus))
				if spec.NVMe != nil && f.replace {
					f.printLoginAdvice(w, h)
				}
			})
		},
	}
	fl := cmd.Flags()
	fl.StringSliceVar(&f.macs, "mac", nil, "MAC addresses of the host's SAN interfaces")
	fl.StringVar(&f.login.NQN, "nqn", "", "the host's NVMe qualified name")
	fl.StringVar(&f.keyFile, "key-file", "", "read the host's key from this file; - is standard input")
	fl.BoolVar(&f.login.NoAuth, "no-auth", false, "admit the host without a key; requires --from")
	fl.StringVar(&f.login.From, "from", "", "admit the host's NQN only from this IP address or prefix")
	fl.BoolVar(&f.replace, "replace", false, "if the host is already registered, replace its addresses or its key")
	fl.BoolVar(&f.login.Revoke, "revoke", false, "with --replace: revoke the old key now, and end its connections")
	fl.StringVar(&f.volume, "attach", "", "also attach the host to this volume")
	fl.BoolVar(&f.shared, "shared", false, "with --attach: allow several hosts to use the volume at the same time")
	cmd.MarkFlagsMutuallyExclusive("replace", "attach")
	env.repeat.addFlag(cmd).MarkFlagsMutuallyExclusive("replace", "if-not-exists")
	return cli.WithDryRun(&f.dryRun, cmd)
}

// admit is host add with --attach.
func (f *hostFlags) admit(cmd *cobra.Command, env *commandEnv, spec api.HostSpec) error {
	ctx := cmd.Context()
	s, v, err := lookUp(ctx, env.node, f.volume, findVolumeOrSerial)
	if err != nil {
		return err
	}
	a := newAdmission(s, v, spec)
	if _, err := service.HostCommand(a.spec, false); err != nil {
		return cli.WrongUsage(cmd, "%s", err.Error())
	}
	if f.dryRun {
		return cli.WrongUsage(cmd, "--attach has no dry run; use those of host add and volume attach")
	}
	out := &addedHost{}
	if out.Key, err = a.register(ctx, env.node); err != nil {
		return err
	}
	if out.Key != "" && !env.out.json { // first, because the key is valid even if the attach fails
		fmt.Fprintln(cmd.OutOrStdout(), out.Key)
	}
	if err := a.attach(ctx, env.node, f.shared); err != nil {
		return err
	}
	if s, v, err = lookUp(ctx, env.node, v.Address, findVolume); err != nil {
		return err
	}
	h, err := findHost(s, a.spec.Name)
	if err != nil {
		return err
	}
	out.HostStatus = *h
	return env.out.print(cmd, out, func(w io.Writer) {
		if spec.NVMe != nil { // standard output may be a key file
			w = cmd.ErrOrStderr()
		}
		fmt.Fprintf(w, "host %s is registered, with %s\n", h.Name, hostText(h))
		fmt.Fprintf(w, "volume %s is %s\n", named(v), accessText(v))
	})
}

// printLoginAdvice says what follows from replacing a host's NVMe login.
func (f *hostFlags) printLoginAdvice(w io.Writer, h *addedHost) {
	if h.OldKeys > 0 {
		fmt.Fprintln(w, oldKeyAdvice+h.Name)
	} else if h.Key != "" {
		fmt.Fprintln(w, newKeyAdvice)
	}
	if f.login.Revoke {
		fmt.Fprintln(w, "its old keys are revoked, which ends their connections")
	} else if len(h.Volumes) > 0 {
		fmt.Fprintln(w, laterLoginsAdvice)
	}
}

// spec turns the flags into a specification.
func (f *hostFlags) spec(cmd *cobra.Command, name string) (spec api.HostSpec, err error) {
	spec.Name = name
	given := cmd.Flags().Changed
	switch {
	case !given("mac") && !given("nqn"):
		return spec, cli.WrongUsage(cmd, "missing: --mac for AoE, --nqn for NVMe/TCP, or both")
	case f.shared && !given("attach"):
		return spec, cli.WrongUsage(cmd, "--shared requires --attach")
	case !given("nqn") && (given("key-file") || given("from") || f.login.NoAuth):
		return spec, cli.WrongUsage(cmd, "--key-file, --no-auth and --from require --nqn")
	case f.login.Revoke && (!f.replace || !given("nqn") || f.login.NoAuth):
		return spec, cli.WrongUsage(cmd, "--revoke requires --nqn and --replace, and excludes --no-auth")
	case f.login.NoAuth && given("key-file"):
		return spec, cli.WrongUsage(cmd, "give either --key-file or --no-auth")
	case f.login.From == "" && (f.login.NoAuth || given("from")), f.login.From == fromAny && f.login.NoAuth:
		return spec, cli.WrongUsage(cmd, "name the addresses that the host connects from, as in --from 10.0.2.0/24")
	case given("nqn"):
		spec.NVMe = &f.login
	}
	for _, text := range f.macs {
		mac, err := aoe.ParseMAC(strings.TrimSpace(text))
		if err != nil {
			return spec, cli.WrongUsage(cmd, "--mac: %w", err)
		}
		spec.MACs = append(spec.MACs, mac.String())
	}
	if given("key-file") {
		f.login.Key, err = readHostKey(cmd, f.keyFile)
	}
	return spec, err
}

// keepSource completes --from, so that replacing a key does not admit the host from everywhere.
func (f *hostFlags) keepSource(cmd *cobra.Command, t *Target, spec api.HostSpec) error {
	switch {
	case spec.NVMe == nil:
	case spec.NVMe.From == fromAny:
		spec.NVMe.From = ""
	case spec.NVMe.From == "" && f.replace:
		s, err := t.current(cmd.Context())
		if err != nil {
			return err
		}
		if h, err := findHost(s, spec.Name); err == nil {
			spec.NVMe.From = h.From
		}
	}
	return nil
}

func readHostKey(cmd *cobra.Command, path string) (string, error) {
	if strings.Contains(path, "DHHC-1:") { // an error about the file would repeat the key
		return "", cli.WrongUsage(cmd, "--key-file takes the name of a file, not the key itself")
	}
	var text string
	var err error
	if path == cli.StandardStream {
		text, err = datadir.SecretFrom(cmd.InOrStdin())
	} else {
		text, err = datadir.ReadSecret(path)
	}
	if err != nil {
		return "", cli.WrongUsage(cmd, "--key-file has no DHHC-1 key: %w", err)
	}
	key, err := nvme.ParseKey(text)
	if err != nil {
		return "", cli.WrongUsage(cmd, "--key-file %s: %w", path, err)
	}
	return key.Reveal(), nil
}

// rehearse is the dry run of register.
func (f *hostFlags) rehearse(cmd *cobra.Command, env *commandEnv, spec api.HostSpec) error {
	c, err := service.HostCommand(spec, f.replace)
	if err != nil {
		return cli.WrongUsage(cmd, "%s", err.Error())
	}
	s, err := env.node.current(cmd.Context())
	if err != nil {
		return err
	}
	wanted := report.HostOf(c.Host())
	effects := []string{fmt.Sprintf("Host %s is registered, with %s.", spec.Name, hostText(&wanted))}
	switch old, err := findHost(s, spec.Name); {
	case err != nil:
	case f.replace:
		effects = append(effects, "Until now it has "+hostText(old)+".")
		if old.NQN != "" && spec.NVMe.RequestsKey() {
			effects = append(effects, f.newKeyEffect(s, old))
		}
	case spec.NVMe.RequestsKey() && old.NQN == wanted.NQN && old.From == wanted.From && old.Auth == wanted.Auth:
		// The real request would keep the present key, which only the node knows.
		c.Replace = len(wanted.MACs) == 0 || slices.Equal(wanted.MACs, old.MACs)
	}
	return env.rehearse(cmd, c, effects...)
}

func (f *hostFlags) newKeyEffect(s currentStatus, old *report.HostStatus) string {
	switch {
	case f.login.Revoke:
		return "It gets a new key, and connections with an old key end."
	case old.Auth == api.AuthKey:
		return "It gets a new key. The old key stays valid for the volumes that are attached now."
	}
	return "It gets a new key, and paths with the old key cannot reconnect."
}

// register adds the host. The result has its key, unless the operator has supplied that.
func (f *hostFlags) register(cmd *cobra.Command, t *Target, spec api.HostSpec) (*addedHost, error) {
	c, err := service.HostCommand(spec, f.replace)
	if err != nil {
		return nil, cli.WrongUsage(cmd, "%s", err.Error())
	}
	out := &addedHost{HostStatus: report.HostOf(c.Host())}
	if f.replace && spec.NVMe.RequestsKey() { // the cluster would keep the present key
		spec.NVMe.Key = c.NVMe.Key
		out.Key = c.NVMe.Key
	}
	reply, err := ask(t, func(nodes *client.Client) (*api.Host, error) {
		if f.replace {
			return nodes.PutHost(cmd.Context(), spec)
		}
		return nodes.CreateHost(cmd.Context(), spec)
	})
	if err != nil {
		return nil, err
	}
	if reply.Key != "" {
		out.Key = reply.Key
	}
	if s, err := t.Status(cmd.Context()); err == nil { // otherwise the host is added all the same
		if h, err := findHost(forDisplay(s), spec.Name); err == nil {
			out.HostStatus = *h
		}
	}
	return out, nil
}
