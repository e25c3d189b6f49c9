package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/csi"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

const luksSecretHelp = "the Secret that unlocks an encrypted claim, in its namespace"

// claim is what the manifests say about a volume.
type claim struct {
	Name, Namespace, Class string
	FileSystem             string // empty: the one that the volume has
	Block                  bool
	AccessModes            []string

	Driver, Serial, Address string
	Handle                  string
	Secret                  string // empty: the volume is not encrypted
	SizeBytes               uint64

	replicated bool
}

// A peer has chosen the labels, so only what Kubernetes allows in a name gets into a manifest.
var (
	kubernetesName = regexp.MustCompile(`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`)
	kubernetesUse  = regexp.MustCompile(`^[a-z0-9]+( (ReadWriteOnce|ReadWriteOncePod|ReadOnlyMany|ReadWriteMany))+$`)
)

// claimOf reads a volume's labels. Volumes of earlier releases have no csi.LabelUse.
func claimOf(v *report.VolumeStatus, driver, class, secret string) (*claim, error) {
	encrypted := csi.Encrypted(v.Labels)
	c := &claim{Name: v.Labels[csi.LabelClaim], Namespace: v.Labels[csi.LabelNamespace],
		Class:  cmp.Or(class, v.Labels[csi.LabelClass]),
		Driver: driver, Serial: v.Serial, Address: v.Address,
		Handle: csi.VolumeID(v.Serial, encrypted), SizeBytes: csi.UsableBytes(v.SizeBytes, encrypted),
		replicated: v.Replication != nil && v.Replication.State != api.ReplicationStopped}
	if encrypted {
		c.Secret = secret
	}
	use := cmp.Or(v.Labels[csi.LabelUse], csi.UseDefault+" ReadWriteOnce")
	if !kubernetesName.MatchString(c.Name) || !kubernetesName.MatchString(c.Namespace) ||
		!kubernetesName.MatchString(cmp.Or(c.Class, "none")) || !kubernetesUse.MatchString(use) {
		return nil, errors.New("its labels do not describe a valid claim")
	}
	words := strings.Fields(use)
	if c.Block, c.AccessModes = words[0] == csi.UseBlock, words[1:]; !c.Block && words[0] != csi.UseDefault {
		c.FileSystem = words[0]
	}
	return c, nil
}

// oneVolumePerClaim leaves out volumes that would compete for a claim, which Kubernetes would bind
// to whichever comes first. A replica outlives its replication, so a claim that was recreated, or
// whose replication was restarted, has several. Only one that is still replicated is known to be
// current.
func oneVolumePerClaim(all []*claim) (chosen []*claim, warnings []string) {
	holders := map[string][]*claim{}
	key := func(c *claim) string { return c.Namespace + "/" + c.Name }
	for _, c := range all {
		holders[key(c)] = append(holders[key(c)], c)
	}
	for _, c := range all {
		same := holders[key(c)]
		rival := slices.IndexFunc(same, func(x *claim) bool { return x != c && (x.replicated || !c.replicated) })
		if rival < 0 {
			chosen = append(chosen, c)
			continue
		}
		warnings = append(warnings, fmt.Sprintf("%s is left out: %s holds the claim %s too. To use %[1]s: %[4]s",
			c.Address, same[rival].Address, key(c), refusal.Command("replication", "manifests", c.Address)))
	}
	return chosen, warnings
}

var manifests = template.Must(template.New("").Funcs(template.FuncMap{"lower": strings.ToLower}).Parse(
	`{{define "shared"}}  storageClassName: {{printf "%q" .Class}}
  volumeMode: {{if .Block}}Block{{else}}Filesystem{{end}}
  accessModes:{{range .AccessModes}}
    - {{.}}{{end}}{{end}}---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: clade-{{lower .Serial}}
spec:
{{template "shared" .}}
  capacity:
    storage: "{{.SizeBytes}}"
  persistentVolumeReclaimPolicy: Retain
  claimRef:
    namespace: "{{.Namespace}}"
    name: "{{.Name}}"
  csi:
    driver: {{printf "%q" .Driver}}
    volumeHandle: "{{.Handle}}"{{with .FileSystem}}
    fsType: "{{.}}"{{end}}{{if .Secret}}
    nodeStageSecretRef: {namespace: "{{.Namespace}}", name: {{printf "%q" .Secret}}}
    nodePublishSecretRef: {namespace: "{{.Namespace}}", name: {{printf "%q" .Secret}}}{{end}}
    volumeAttributes:
      address: "{{.Address}}"
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  namespace: "{{.Namespace}}"
  name: "{{.Name}}"
spec:
{{template "shared" .}}
  resources:
    requests:
      storage: "{{.SizeBytes}}"
  volumeName: clade-{{lower .Serial}}
`))

func replicationManifestsCommand(env *commandEnv) *cobra.Command {
	var driver, class, secret string
	printAll := func(cmd *cobra.Command, volumes []*report.VolumeStatus) error {
		var claims []*claim
		for _, v := range volumes {
			c, err := claimOf(v, driver, class, secret)
			switch {
			case v.Labels[csi.LabelClaim] == "":
				warn(cmd, fmt.Sprintf("%s (%s) is left out: it holds no Kubernetes claim", v.Address, v.Name))
			case v.IsReplica():
				warn(cmd, fmt.Sprintf("%s (%s) is left out: it has not been promoted", v.Address, v.Name))
			case err != nil:
				warn(cmd, fmt.Sprintf("%s (%s) is left out: %v", v.Address, v.Name, err))
			default:
				claims = append(claims, c)
			}
		}
		if len(claims) == 0 {
			return refusal.Refuse(api.CodeNotFound, "See: clade replication status", "no promoted volume holds a claim")
		}
		claims, warnings := oneVolumePerClaim(claims)
		for _, warning := range warnings {
			warn(cmd, warning)
		}
		if len(claims) == 0 {
			return refusal.Fail(refusal.Refused, "Name the volume to use.", "every claim is held by several volumes")
		}
		for _, c := range claims {
			if err := manifests.Execute(cmd.OutOrStdout(), c); err != nil {
				return err
			}
		}
		return nil
	}
	printOne := func(cmd *cobra.Command, _ []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
		return printAll(cmd, []*report.VolumeStatus{v})
	}
	cmd := &cobra.Command{
		Use: "manifests VOLUME", Short: "Print the Kubernetes manifests for promoted replicas",
		Long: `Print a PersistentVolume and its claim for each promoted replica that holds a Kubernetes claim.

Apply them to the Kubernetes cluster at this site, in which the namespaces must exist. The
claims keep their names. The reclaim policy is Retain. The other cluster has chosen the names
and namespaces, so read the output first if that cluster may be compromised.`,
		Example: "  clade replication manifests --peer prod | kubectl apply -f -",
		Args:    cli.ExactArgs(1),
		RunE:    about(env, findVolume, printOne),
	}
	cmd.Flags().StringVar(&driver, "driver-name", "csi.clade", "the name of the CSI driver for this cluster")
	cmd.Flags().StringVar(&class, "storage-class", "", "the claims' storage class (default: the recorded one, or none)")
	cmd.Flags().StringVar(&secret, "luks-secret", "luks", luksSecretHelp)
	orPeer(cmd, func(cmd *cobra.Command, peer string) error {
		volumes, err := createdByPeer(cmd, env.node, peer)
		if err != nil {
			return err
		}
		return printAll(cmd, volumes)
	})
	return cmd
}

// createdByPeer returns the volumes that were created as replicas of a peer's volumes. A volume
// that was created here has its claim here already.
func createdByPeer(cmd *cobra.Command, t *Target, peer string) ([]*report.VolumeStatus, error) {
	s, err := t.Status(cmd.Context())
	if err != nil {
		return nil, err
	}
	volumes := volumesWhere(s, func(v *report.VolumeStatus) bool {
		if x := v.Replication; x != nil {
			return x.Peer == peer && x.PeerName != ""
		}
		return v.Space != nil && v.Space.FormerReplica && v.Labels[csi.LabelClaim] != ""
	})
	if len(volumes) == 0 && s.Peer(peer) == nil {
		return nil, refusal.Refuse(api.CodeNotFound, "See: clade peer list", "there is no peer %.80q", peer)
	}
	for _, v := range volumes {
		if v.Replication == nil {
			warn(cmd, named(v)+" is no longer replicated, so it may have come from another peer")
		}
	}
	return volumes, nil
}
