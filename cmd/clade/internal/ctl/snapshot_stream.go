package ctl

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/raid/blockmap/transfer"
)

// streamReceiver passes snapshot streams to one volume.
type streamReceiver struct {
	node   *Target
	volume *report.VolumeStatus
}

// postStream sends a stream to a volume, a record at a time. Without the buffer, net/http would
// send chunks of 32 KiB, with three system calls for each.
func postStream(ctx context.Context, node *Target, volume uint64, stream io.ReadCloser) (*http.Response, error) {
	body := struct {
		*bufio.Reader
		io.Closer
	}{bufio.NewReaderSize(stream, transfer.RecordBytesMax), stream}
	return node.open(ctx, http.MethodPost, fmt.Sprint(lowlevel.PathReceive, "?volume=", volume), body)
}

// receive sends a stream to a volume. If it succeeds, all of the stream has been read, also if the
// volume had it: so its sender succeeds, too.
func (r streamReceiver) receive(ctx context.Context, one *transfer.Cutter) (got snapcopy.Received, err error) {
	v := r.volume
	stream := &lockedReader{r: one}
	resp, err := postStream(ctx, r.node, uint64(v.ID), io.NopCloser(stream))
	switch e, answered := errors.AsType[*api.Error](err); {
	case answered && e.AtBytes != nil:
		has, unknown := r.node.snapshots().list(ctx, v)
		if unknown != nil {
			has.Receiving = &wire.Receiving{ID: hex.EncodeToString(one.Header().ID[:]), AtBytes: *e.AtBytes}
		}
		code := refusal.Code(e.Code)
		next := afterReceive(v.Address, one.Header(), has.Receiving, code)
		return got, refusal.WithCode(code, refusal.Fail(refusal.Failed, next, "%s", e.Message))
	case answered:
		return got, r.node.explain(err)
	case err != nil:
		return got, fmt.Errorf("%s keeps the data received so far, see --where: %w", v.Address, r.node.explain(err))
	}
	defer resp.Body.Close() //nolint:errcheck // it was read to its end, or is of no use
	err = json.NewDecoder(resp.Body).Decode(&got)
	_, _ = io.Copy(io.Discard, stream)
	if err == nil && one.Broken() != nil {
		err = refusal.Fail(refusal.Failed, "Whatever was to follow it has not been received.",
			"snapshot %s@%s was there already, but %w", v.Address, got.Name, one.Broken())
	}
	return got, err
}

// receiveRest receives the streams that follow the first one, as when files are given to cat.
func (r streamReceiver) receiveRest(ctx context.Context, stdin *bufio.Reader, out *received) error {
	for {
		if _, err := stdin.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
		stream, err := transfer.NewCutter(stdin)
		if err != nil {
			return err
		}
		got, err := r.receive(ctx, stream)
		if err != nil {
			return err
		}
		out.Before, out.Received = append(out.Before, out.Received), got
	}
}

// prune applies --keep. The snapshot that was just received stays, and so do pinned ones.
func (r streamReceiver) prune(cmd *cobra.Command, keep int, received string) (deleted []string, err error) {
	v := r.volume
	has, err := r.node.snapshots().list(cmd.Context(), v)
	if err != nil {
		return nil, err
	}
	deleted = []string{}
	for _, x := range beyondKeep(has.Snapshots, keep) {
		if x.ID == received {
			continue
		}
		err := r.node.snapshots().delete(cmd.Context(), v, x.ID)
		switch {
		case refusal.CodeOf(err) == refusal.InUse:
			fmt.Fprintf(cmd.ErrOrStderr(), "snapshot %s@%s stays: %v\n", v.Address, x.Name, err)
		case err != nil:
			return deleted, err
		default:
			deleted = append(deleted, x.Name)
		}
	}
	return deleted, nil
}

// lockedReader may be read by two goroutines: the HTTP client goes on reading a body for a moment after an early answer.
type lockedReader struct {
	mu sync.Mutex
	r  io.Reader
}

func (l *lockedReader) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.r.Read(p)
}

// afterReceive says what to do after a transfer has stopped, given what the volume holds now.
func afterReceive(address string, h *transfer.Header, part *wire.Receiving, why refusal.Code) string {
	if part == nil || part.Discarded || part.ID != hex.EncodeToString(h.ID[:]) {
		return "The received data was discarded. To start over, send the snapshot again without --at."
	}
	resume := "To resume"
	if why == refusal.NoRoom {
		resume = "To resume once there is free space"
	}
	return fmt.Sprintf("%s, send it again with --at %d. Until then, hosts cannot use %s. To discard it instead: %s",
		resume, part.AtBytes, address, refusal.Command("snapshot", "receive", address, "--abort"))
}

// beyondKeep returns the snapshots that are older than the newest keep backups. Snapshots that the
// cluster has taken for its own purposes are not backups, so they never displace one. Those that
// have their own retention are left to it.
func beyondKeep(all []wire.Snapshot, keep int) (old []wire.Snapshot) {
	for _, x := range slices.Backward(all) {
		switch {
		case x.Temporary || x.Scheduled || x.Received || x.Set != "":
		case keep == 0:
			old = append(old, x)
		case !strings.HasPrefix(x.Name, wire.UndoPrefix):
			keep--
		}
	}
	slices.Reverse(old)
	return old
}
