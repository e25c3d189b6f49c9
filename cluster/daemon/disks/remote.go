package disks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/raid"
)

// peerReply is the result of Manager.Add on another node.
type peerReply struct {
	Added   diskformat.Added `json:"added"`
	Refusal *refusal.Error   `json:"refusal,omitempty"`
	Code    refusal.Code     `json:"code,omitempty"`
	Failure string           `json:"failure,omitempty"` // any other error
}

// AddOnPeer has another node execute Manager.Add, with all of its checks.
func AddOnPeer(ctx context.Context, m *Manager, node raid.NodeID, q AddRequest) (diskformat.Added, error) {
	raw, err := json.Marshal(q)
	if err == nil {
		raw, err = m.opt.Mesh.Ask(ctx, node, raw)
	}
	var reply peerReply
	if err == nil {
		err = json.Unmarshal(raw, &reply)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("node %d did not answer the request: %w", node, err)
	case reply.Refusal != nil:
		err = reply.Refusal
	case reply.Failure != "":
		err = errors.New(reply.Failure)
	}
	return reply.Added, refusal.WithCode(reply.Code, err)
}

// addForPeer executes the request of AddOnPeer.
func addForPeer(ctx context.Context, m *Manager, request json.RawMessage) (json.RawMessage, error) {
	var q AddRequest
	d := json.NewDecoder(bytes.NewReader(request))
	d.DisallowUnknownFields() // a later release's key may restrict what is destroyed
	if err := d.Decode(&q); err != nil {
		return nil, err
	}
	added, err := m.Add(ctx, q)
	reply := peerReply{Added: added, Code: refusal.CodeOf(err)}
	if err != nil && !errors.As(err, &reply.Refusal) {
		reply.Failure = err.Error()
	}
	return json.Marshal(reply)
}
