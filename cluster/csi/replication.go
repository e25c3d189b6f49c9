//go:build linux

package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	resources "clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/local/config"
)

// replicationParameters are a storage class's request to replicate its volumes. They mean what the
// flags of 'clade replication start' mean.
type replicationParameters struct{ resources.ReplicationSpec }

// parse reads a parameter whose key begins with "replicate".
func (r *replicationParameters) parse(key, value string) error {
	keep := *cmp.Or(r.Retention, &resources.Retention{})
	count := map[string]*uint16{
		"replicateHourly": &keep.Hourly, "replicateDaily": &keep.Daily, "replicateWeekly": &keep.Weekly}[key]
	switch {
	case key == "replicateTo" && value != "":
		r.Peer = value
	case key == "replicateEvery":
		var every config.Duration
		err := every.UnmarshalText([]byte(value))
		if d := time.Duration(every); err != nil || d < 10*time.Second || d > 24*time.Hour {
			return fmt.Errorf("parameter %s %q: choose 10s to 24h", key, value)
		}
		r.IntervalSeconds = int64(time.Duration(every) / time.Second)
	case count != nil:
		n, err := strconv.ParseUint(value, 10, 16)
		if err != nil {
			return fmt.Errorf("parameter %s %q: write a number of recovery points", key, value)
		}
		*count, r.Retention = uint16(n), &keep
		return replication.Retention(keep).Check()
	default:
		return fmt.Errorf("parameter %q: there are replicateTo with the name of a peer, replicateEvery, "+
			"replicateHourly, replicateDaily and replicateWeekly", key)
	}
	return nil
}

func (r *replicationParameters) check() error {
	if r.Peer == "" && r.ReplicationSpec != (resources.ReplicationSpec{}) {
		return errors.New("an interval or a retention needs replicateTo")
	}
	return nil
}

// checkPeer refuses a peer that the cluster does not have, before a volume is created for it.
func (r *replicationParameters) checkPeer(s *report.LocalStatus) error {
	if r.Peer != "" && s.Peer(r.Peer) == nil {
		return status.Errorf(codes.FailedPrecondition, "replicateTo: there is no peer %q. See: clade peer list", r.Peer)
	}
	return nil
}

// start replicates a volume that has all its data. An operator may have changed a link that exists.
func (r *replicationParameters) start(ctx context.Context, a *api, v *report.VolumeStatus) error {
	if r.Peer == "" || v.Replication != nil {
		return nil
	}
	_, err := a.node.Replication().Start(ctx, byID(v), r.ReplicationSpec)
	return a.translate(err)
}
