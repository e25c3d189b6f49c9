//go:build linux

package csi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	resources "clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/membership"
)

// The labels in which the controller keeps what CSI knows about a volume and the cluster does not.
const (
	labelSource  = "csi.source"      // what the volume was created from
	labelOneNode = "csi.single-node" // its last publication was for one node
)

// claimLabels maps the parameters of the provisioner's --extra-create-metadata to labels.
var claimLabels = map[string]string{
	kubernetesKeys + "pvc/name":      LabelClaim,
	kubernetesKeys + "pvc/namespace": LabelNamespace,
}

// accessModes are Kubernetes' names of the access modes of CSI. The rest is ReadWriteOnce.
var accessModes = map[spec.VolumeCapability_AccessMode_Mode]string{
	spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER: "ReadWriteOncePod",
	spec.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:    "ReadOnlyMany",
	spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER:   "ReadWriteMany",
}

// useLabel returns the value of LabelUse, from which the claim can be created at another site.
func useLabel(capabilities []*spec.VolumeCapability) string {
	words := []string{cmp.Or(strings.ToLower(capabilities[0].GetMount().GetFsType()), UseDefault)}
	if capabilities[0].GetBlock() != nil {
		words[0] = UseBlock
	}
	for _, c := range capabilities {
		if mode := cmp.Or(accessModes[c.GetAccessMode().GetMode()], "ReadWriteOnce"); !slices.Contains(words, mode) {
			words = append(words, mode)
		}
	}
	return strings.Join(words, " ")
}

func (o *order) source() string {
	switch {
	case o.fromSnapshot != "":
		return "snapshot " + o.fromSnapshot
	case o.fromVolume != "":
		return "volume " + o.fromVolume
	}
	return "none"
}

// label records the claim and the source of the order's volume. The source is certain only if this
// call has created the volume.
func (a *api) label(ctx context.Context, o *order, v *report.VolumeStatus, made bool) error {
	labels := membership.Labels{}
	if v.Labels[LabelClaim] == "" {
		maps.Copy(labels, o.claim)
	}
	if made {
		labels[labelSource] = o.source()
		ctx = client.AcceptLoss(ctx) // the labels may select a schedule, but a new volume has no history to lose
	}
	if len(labels) == 0 {
		return nil
	}
	return a.update(ctx, v, resources.VolumeUpdate{Labels: labels})
}

// matchSource refuses a volume that was created from another source. For a volume without the
// label, fill compares what the volume itself knows.
func (o *order) matchSource(v *report.VolumeStatus) error {
	if source := v.Labels[labelSource]; source != "" && source != o.source() {
		return status.Errorf(codes.AlreadyExists, "%s has that name, and another source: %s", v.Address, source)
	}
	return nil
}

// noteAccessMode records whether a publication is for one node, before the host is attached. It
// refuses a multi-node publication beside one for a single node.
func (a *api) noteAccessMode(ctx context.Context, s *report.LocalStatus, v *report.VolumeStatus, host string,
	shared bool) error {
	wasAlone := v.Labels[labelOneNode] != ""
	others := len(v.Attached) > 1 || (len(v.Attached) == 1 && v.Attached[0] != host)
	if shared && wasAlone && others {
		return status.Errorf(codes.FailedPrecondition, "%s is published to %s with an access mode for one node",
			v.Address, strings.Join(v.Attached, ", "))
	}
	if wasAlone != shared || others {
		return nil
	}
	value := "true"
	if shared {
		value = ""
	}
	return a.update(ctx, v, resources.VolumeUpdate{Labels: membership.Labels{labelOneNode: value}})
}
