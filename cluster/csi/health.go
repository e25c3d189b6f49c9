//go:build linux

package csi

import (
	"context"
	"fmt"
	"sync"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"clade/cluster/poll"
)

// volumeConditionCapability is VOLUME_CONDITION. CSI 1.13 replaced it by NodeGetVolumeHealth, but
// the kubelet still uses it, so the plugin offers both.
const volumeConditionCapability spec.NodeServiceCapability_RPC_Type = 4

const (
	// silenceMax is how long a volume may be silent before its condition is abnormal. A failover
	// takes much less.
	silenceMax   = 5 * time.Second
	monitorEvery = 10 * time.Second
)

const whyLost = "because this host was fenced or the volume's server has exited: restart the workload"

// condition is what is wrong with a session. The zero value is healthy.
type condition struct{ reason, message string }

func (n *node) conditionOf(ctx context.Context, s *session) condition {
	if s.Retired || !s.Works() || (s.NVMe != nil && s.NVMe.fenced(ctx)) {
		return condition{"DeviceLost", fmt.Sprintf("the device of %s has failed, %s", s.Address, whyLost)}
	}
	if err := s.probe(ctx); err != nil {
		return condition{"VolumeUnreachable", fmt.Sprintf("I/O is blocked, because this host cannot reach the "+
			"volume over %s: %v", s.network(), err)}
	}
	return condition{}
}

// probe fails if the volume is silent.
func (s *session) probe(ctx context.Context) error {
	if s.NVMe != nil {
		return s.NVMe.probe(ctx)
	}
	_, err := s.Ask(ctx, silenceMax, nil)
	return err
}

func (s *session) network() string {
	if s.NVMe != nil {
		return "NVMe/TCP"
	}
	return "the SAN"
}

// attachTo sets the field volume_condition, which the generated code no longer has.
func (c condition) attachTo(stats *spec.NodeGetVolumeStatsResponse) {
	const conditionField, abnormalField, messageField = 2, 1, 2
	message := c.message
	if message == "" {
		message = "the volume is reachable"
	}
	body := protowire.AppendTag(nil, abnormalField, protowire.VarintType)
	body = protowire.AppendVarint(body, protowire.EncodeBool(c.reason != ""))
	body = protowire.AppendString(protowire.AppendTag(body, messageField, protowire.BytesType), message)
	field := protowire.AppendTag(nil, conditionField, protowire.BytesType)
	stats.ProtoReflect().SetUnknown(protowire.AppendBytes(field, body))
}

// NodeGetVolumeHealth implements spec.NodeServer.
func (n *node) NodeGetVolumeHealth(ctx context.Context, req *spec.NodeGetVolumeHealthRequest) (
	*spec.NodeGetVolumeHealthResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	all, err := n.sessions(serialOf(req.GetVolumeId()))
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		if !s.Staged || s.Boot != n.boot {
			continue
		}
		health := &spec.VolumeHealth{VolumeId: req.GetVolumeId()}
		if c := n.conditionOf(ctx, s); c.reason != "" {
			health.HealthStatuses = []*spec.VolumeHealth_VolumeHealthEntry{
				{Status: spec.VolumeHealthErrorType_INACCESSIBLE, Reason: c.reason, Message: c.message}}
		}
		return &spec.NodeGetVolumeHealthResponse{VolumeHealth: health}, nil
	}
	return nil, status.Errorf(codes.NotFound, "volume %q is not staged on this node", req.GetVolumeId())
}

// monitor logs when a staged volume becomes unreachable, and when it returns. The orchestrator may
// never ask for its condition.
func (n *node) monitor(ctx context.Context) {
	unreachable := map[string]bool{} // by session directory
	for {
		if !poll.Sleep(ctx, monitorEvery) {
			return
		}
		all, _ := n.sessions("") // sweep reports the error
		problems := make([]error, len(all))
		var probes sync.WaitGroup
		for i, s := range all {
			all[i] = nil
			if s.Staged && !s.Retired && s.Boot == n.boot {
				all[i] = s
				probes.Go(func() { problems[i] = s.probe(ctx) })
			}
		}
		probes.Wait()
		before := unreachable
		unreachable = map[string]bool{}
		for i, s := range all {
			if s == nil || ctx.Err() != nil {
				continue
			}
			unreachable[s.Dir] = problems[i] != nil
			if problems[i] != nil && !before[s.Dir] {
				n.log.Warn("a volume is unreachable, and its I/O is blocked", "over", s.network(), "volume", s.Volume,
					"address", s.Address, "err", problems[i])
			} else if problems[i] == nil && before[s.Dir] && s.Works() {
				n.log.Info("a volume is reachable again", "volume", s.Volume, "address", s.Address)
			}
		}
	}
}
