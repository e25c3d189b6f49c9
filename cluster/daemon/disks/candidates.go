package disks

import (
	"context"
	"encoding/json"
	"fmt"

	"golang.org/x/sync/singleflight"

	"clade/cluster/local/drives"
	"clade/raid"
)

// candidatesRequest asks another node for its blank devices.
const candidatesRequest = `{"candidates":true}`

// scans lets concurrent requests share one scan.
var scans singleflight.Group

// Candidates returns the blank, unused devices of a node's machine, and those that do not answer.
func Candidates(ctx context.Context, m *Manager, node raid.NodeID) (found []drives.Disk, err error) {
	if node != m.opt.ID.Node {
		raw, err := m.opt.Mesh.Ask(ctx, node, json.RawMessage(candidatesRequest))
		if err != nil {
			return nil, err
		}
		err = json.Unmarshal(raw, &found)
		return found, err
	}
	select {
	case r := <-scans.DoChan("", func() (any, error) { return drives.Blank() }):
		found, _ = r.Val.([]drives.Disk)
		return found, r.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("a device is slow to answer: %w", ctx.Err())
	}
}

// AnswerPeer executes the request of another node's Candidates, AddOnPeer or AwaitErasure.
func AnswerPeer(ctx context.Context, m *Manager, request json.RawMessage) (json.RawMessage, error) {
	if q := (erasureRequest{}); json.Unmarshal(request, &q) == nil && q.Disk != nil {
		return nil, m.awaitErasure(ctx, *q.Disk)
	}
	if string(request) != candidatesRequest {
		return addForPeer(ctx, m, request)
	}
	found, err := Candidates(ctx, m, m.opt.ID.Node)
	if err != nil {
		return nil, err
	}
	return json.Marshal(found)
}
