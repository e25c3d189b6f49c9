//go:build linux

package csi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/admin/lowlevel"
	resources "clade/cluster/api"
	"clade/cluster/core/report"
)

// A volume with a content source is a thin volume into which the cluster copies a snapshot. The volume itself knows which snapshot it is receiving
// or began as, so a repeated call goes on where the copy had stopped. A clone of a volume goes through a snapshot that is deleted afterwards.

// The values of the parameter clone. With the last two, the volume is an instant clone instead.
const (
	cloneCopy    = "copy"
	cloneLinked  = "linked"
	cloneFlatten = "flatten"
)

// create creates the order's volume, as an instant clone if the order asks for one. At the end of a
// long chain of clones it creates an empty volume instead, into which fill then copies the source.
func (a *api) create(ctx context.Context, o *order, volume resources.VolumeSpec) error {
	if o.copies() && (o.clone == cloneLinked || o.clone == cloneFlatten) {
		source, spec := o.fromVolume, resources.CloneSpec{VolumeSpec: volume, Flatten: o.clone == cloneFlatten}
		if m := snapshotID.FindStringSubmatch(o.fromSnapshot); m != nil {
			source, spec.Snapshot = m[1], m[2]
		}
		_, parent, err := a.volume(ctx, source)
		if err != nil {
			return err
		}
		_, err = a.node.Clones().Create(ctx, byID(parent), spec)
		if !resources.HasCode(err, resources.CodeTooDeep) {
			return a.translate(err)
		}
	}
	_, err := a.node.CreateVolume(ctx, volume)
	return a.translate(err)
}

// matchOrigin refuses an instant clone that was made from another source than the order's.
func (a *api) matchOrigin(ctx context.Context, o *order, v *report.VolumeStatus) error {
	same := strings.HasSuffix(o.fromSnapshot, "@"+v.Origin.SnapshotID)
	if o.fromVolume != "" {
		_, parent, err := a.volume(ctx, o.fromVolume)
		if goneIsDone(err) != nil {
			return err
		}
		same = (err != nil && v.Origin.Parent == "") || (err == nil && parent.ID == v.Origin.ParentID)
	}
	if !same {
		return status.Errorf(codes.AlreadyExists, "%s has that name, and another source", v.Address)
	}
	return nil
}

// copyMax only keeps a call without a deadline from waiting for ever.
const copyMax = 24 * time.Hour

// measure checks the order's source, notes its class, and makes the order large enough for it.
func (a *api) measure(ctx context.Context, o *order) error {
	var least uint64
	var source *report.VolumeStatus
	switch {
	case o.fromSnapshot != "":
		v, s, err := a.snapshot(ctx, o.fromSnapshot)
		if err != nil {
			return err
		}
		source, least = v, s.usableBytes()
	case o.fromVolume != "":
		_, v, err := a.volume(ctx, o.fromVolume)
		if err != nil {
			return err
		}
		source, least = v, usableBytes(v)
	default:
		return nil
	}
	if encrypted := Encrypted(source.Labels); encrypted != o.encrypts() {
		return invalid("the source %s has encrypted=%t, and a clone or restore cannot change that: choose a storage "+
			"class with the same setting, or copy the files into a new volume", source.Address, encrypted)
	}
	o.sourceClass, o.sourceStrict = source.Class, source.Strict
	if o.within.GetRequiredBytes() == 0 {
		o.size = least
	}
	if o.size = max(o.size, least); !within(o.size, o.within) {
		return status.Errorf(codes.OutOfRange, "the source has %d bytes, which is more than the limit", least)
	}
	return nil
}

// fill gives a volume with the order's name the order's content, or finds that it has that. made says that this call has created the volume.
func (a *api) fill(ctx context.Context, o *order, v *report.VolumeStatus, made bool) error {
	if v.Origin != nil {
		return a.matchOrigin(ctx, o, v)
	}
	has, err := a.listSnapshots(ctx, v)
	if err != nil {
		return err
	}
	other := status.Errorf(codes.AlreadyExists, "%s has that name, and another source", v.Address)
	origin := has.ClonedFrom
	if has.Receiving != nil {
		origin = has.Receiving.ID
	}
	switch m := snapshotID.FindStringSubmatch(o.fromSnapshot); {
	case !o.copies() && origin == "":
		return nil
	case !o.copies(), !v.Thin, origin == "" && len(v.Attached) > 0, o.fromSnapshot != "" && origin != "" && (m == nil || m[2] != origin):
		return other
	case has.ClonedFrom != "":
		return a.dropCopySnapshot(ctx, o, v)
	}
	if err := a.copy(ctx, o, v); err != nil {
		return a.giveUpCopy(ctx, o, v, made, err)
	}
	return a.dropCopySnapshot(ctx, o, v)
}

// giveUpCopy returns the error of a copy. If that is final, the orchestrator will forget the volume, so it is deleted here; but only if it is
// known to hold nothing except a part of the copy.
func (a *api) giveUpCopy(ctx context.Context, o *order, v *report.VolumeStatus, made bool, why error) error {
	if e := (*apiError)(nil); (errors.As(why, &e) && e.silent) || ctx.Err() != nil ||
		status.Code(why) == codes.Aborted {
		return why
	}
	now, err := a.listSnapshots(ctx, v)
	unfit := !made && status.Code(why) == codes.FailedPrecondition
	if err == nil && now.ClonedFrom == "" && !unfit && (made || now.Receiving != nil) {
		err = a.delete(ctx, v, true)
	}
	switch err = errors.Join(err, a.dropCopySnapshot(ctx, o, v)); {
	case err != nil:
		return status.Errorf(codes.Unavailable, "%v; and what is left of the copy into %s was not deleted: %v", why, v.Address, err)
	case unfit:
		return status.Errorf(codes.AlreadyExists, "%s has that name, and other content: %v", v.Address, why)
	}
	return why
}

func (a *api) copy(ctx context.Context, o *order, v *report.VolumeStatus) (err error) {
	var from *report.VolumeStatus
	var s *snapshot
	if o.fromSnapshot != "" {
		from, s, err = a.snapshot(ctx, o.fromSnapshot)
	} else if _, from, err = a.volume(ctx, o.fromVolume); err == nil {
		s, err = a.takeSnapshot(ctx, from, copySnapshot(v))
	}
	if err != nil {
		return err
	}
	body, err := json.Marshal(lowlevel.CopyRequest{Vol: v.ID, FromVol: from.ID, Name: s.Name})
	if err != nil {
		return err
	}
	return a.call(ctx, copyMax, http.MethodPost, lowlevel.PathCopy, body, &struct{}{})
}

// copySnapshot is the name of the source's snapshot while a volume is cloned from it.
func copySnapshot(clone *report.VolumeStatus) string { return "csi.copy-" + clone.Serial }

func (a *api) dropCopySnapshot(ctx context.Context, o *order, clone *report.VolumeStatus) error {
	if o.fromVolume == "" {
		return nil
	}
	_, from, err := a.volume(ctx, o.fromVolume)
	if err != nil {
		return goneIsDone(err)
	}
	all, err := a.snapshots(ctx, *from)
	if i := slices.IndexFunc(all, func(s snapshot) bool { return s.Name == copySnapshot(clone) }); i >= 0 {
		return a.deleteSnapshot(ctx, from, all[i].ID)
	}
	return err
}
