package agent

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/s3test"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// nodes is the admin API of three nodes. The replicated state, the choice of work and the status
// are the real ones. Volumes are byte slices, and a command needs no consensus.
type nodes struct {
	sync.Mutex
	*statetest.Cluster
	skipped time.Duration        // how far the nodes' clocks are ahead of the agents'
	skew    [4]time.Duration     // by node
	polls   map[string]heardPoll // by agent
	lag     time.Duration        // how late the leader applies a claim

	volumes   map[raid.VolumeID][]byte
	receiving map[raid.VolumeID]bool
	snapshots map[string][]byte // all that were ever taken, by id
}

type heardPoll struct {
	running []string
	at      time.Time
}

// idlePoll is how long a node delays a reply without work, which makes simulated time cheap.
const idlePoll = 15 * time.Second

func (n *nodes) nowMs(node raid.NodeID) int64 {
	return time.Now().Add(n.skipped + n.skew[node]).UnixMilli()
}

func (n *nodes) status() *report.Status {
	return report.Judge(&report.View{State: n.State, Self: 1, Leader: 1,
		ClusterTime: report.ClusterTime{WallMs: n.nowMs(1)},
		Volumes:     make([]report.KnownVolume, len(n.State.Volumes))})
}

func (n *nodes) propose(node raid.NodeID, c membership.Body) error {
	if stamped, ok := c.(interface{ SetTime(int64) }); ok {
		stamped.SetTime(n.nowMs(node))
	}
	if err := membership.FitsLevel(c, n.State.FeatureLevel); err != nil {
		n.T.Errorf("%+v: %v", c, err)
	}
	return n.Apply(node, c).Err
}

func (n *nodes) watchClaims(ctx context.Context, node raid.NodeID) {
	var claims membership.ClaimWatch
	running := func(agent, id string) bool {
		return time.Since(n.polls[agent].at) < 2*idlePoll && slices.Contains(n.polls[agent].running, id)
	}
	for poll.Sleep(ctx, 2*idlePoll) {
		n.Lock()
		for _, c := range claims.Releases(n.State, node, time.Now().UnixMilli(), running) {
			n.Apply(node, c)
		}
		n.Unlock()
	}
}

// decode reads the first JSON value of a request.
func decode[T any](body []byte) (v T) {
	if err := json.NewDecoder(bytes.NewReader(body)).Decode(&v); err != nil {
		panic(err)
	}
	return v
}

func (n *nodes) serve(node raid.NodeID, req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(cmp.Or[io.Reader](req.Body, http.NoBody))
	if err != nil {
		return nil, err
	}
	n.Lock()
	status := http.StatusOK
	out, err := n.route(node, req, body)
	if err != nil {
		status = http.StatusConflict
		out = &api.Error{Message: err.Error(), Refused: true, Code: string(refusal.CodeOf(err))}
	}
	text, err := json.Marshal(out)
	n.Unlock()
	switch out := out.(type) {
	case []byte:
		text = append([]byte("{}\n"), out...)
		return s3test.Reply(status, string(text)), nil
	case *lowlevel.BackupWork:
		if len(out.Runs)+len(out.Restores) == 0 {
			poll.Sleep(req.Context(), idlePoll)
		}
	}
	return s3test.Reply(status, string(text)+"\n"), err
}

func (n *nodes) route(node raid.NodeID, req *http.Request, body []byte) (any, error) {
	b := n.State.Backups()
	r := b.Repositories[0]
	vol, _ := strconv.Atoi(req.URL.Query().Get("volume"))
	if id, found := strings.CutPrefix(req.URL.Path, "/v1/backup-series/"); found {
		return n.oneSeries(node, id, body)
	}
	switch req.URL.Path {
	case lowlevel.PathBackupWork:
		return n.work(node, decode[lowlevel.BackupPoll](body))
	case lowlevel.PathBackupReport:
		q := decode[lowlevel.BackupReport](body)
		c, err := membership.ParseCommand(q.Type, q.Body)
		if err == nil {
			err = n.propose(node, c)
		}
		return lowlevel.ReportReply(n.State, c), err
	case lowlevel.PathBackupSet:
		return n.takeSet(decode[membership.RunRef](body))
	case lowlevel.PathBackupSecrets:
		return r.Secrets, nil
	case lowlevel.PathBlocks:
		return n.transfer(raid.VolumeID(vol), body)
	case lowlevel.PathStatus:
		return n.status(), nil
	case lowlevel.PathSnapshots:
		if n.receiving[raid.VolumeID(vol)] {
			return wire.SnapshotReply{Receiving: &wire.Receiving{}}, nil
		}
	case "/v1/backup-repositories":
		return []api.BackupRepository{{Name: r.Name, URL: r.URL, Endpoint: r.Endpoint, Region: r.Region, ID: r.ID}}, nil
	case "/v1/backup-series":
		var list []api.BackupSeries
		for _, x := range b.Series {
			list = append(list, report.SeriesOf(n.State, x, clockAt(n.nowMs(node))))
		}
		return list, nil
	case "/v1/backup-schedules":
		return []api.BackupSchedule{}, nil
	case "/v1/volumes":
		return n.create(decode[api.VolumeSpec](body))
	}
	return struct{}{}, nil // there are no snapshot schedules, and the capacity is unknown
}

func (n *nodes) oneSeries(node raid.NodeID, id string, body []byte) (any, error) {
	var u api.BackupSeriesUpdate
	if len(body) > 0 {
		u = decode[api.BackupSeriesUpdate](body)
	}
	c := &membership.BackupUpdate{Series: id, Pin: u.Pin, Unpin: u.Unpin, Damage: (*membership.BackupDamage)(u.Damage)}
	if err := n.propose(node, c); err != nil {
		return nil, err
	}
	return report.SeriesOf(n.State, n.State.Backups().AnySeries(id), clockAt(n.nowMs(node))), nil
}

func (n *nodes) work(node raid.NodeID, q lowlevel.BackupPoll) (_ *lowlevel.BackupWork, err error) {
	n.polls[q.Agent] = heardPoll{q.Running, time.Now()}
	if _, differs := n.State.WantedSeries(); differs {
		err = n.propose(node, &membership.BackupSync{})
	}
	return q.Answer(n.State, node, clockAt(n.nowMs(node)),
		func(x *membership.Series) bool { return n.receiving[x.Vol] }), err
}

func (n *nodes) takeSet(run membership.RunRef) (sets lowlevel.BackupSets, _ error) {
	groups := &n.State.Groups
	x := groups.Backups.SeriesByID(run.Series)
	if x == nil || x.Number != run.Number || x.Pending == 0 {
		return sets, membership.ErrNotFound
	}
	if n.lag > 0 && n.nowMs(1) < x.Claim.TimeMs+n.lag.Milliseconds() {
		return sets, membership.ErrInvalid
	}
	if groups.BackupSet(x, x.Pending) == nil {
		n.Must(1, &membership.SetBegin{Volumes: x.Volumes(n.State), Name: x.SetName(x.Pending),
			Kind: membership.SetBackup, TimeMs: n.nowMs(1)})
		set := groups.Taking[0]
		commit := &membership.SetCommit{Set: set.ID}
		for _, m := range set.Members {
			n.snapshots[snapshotID(set, m)] = slices.Clone(n.volumes[m.Vol])
			commit.Members = append(commit.Members, membership.SealedMember{Epoch: n.State.Volume(m.Vol).Data.Epoch,
				SizeBytes: uint64(len(n.volumes[m.Vol]))})
		}
		n.Must(1, commit)
	}
	return lowlevel.BackupSets{Pending: groups.BackupSet(x, x.Pending), Base: groups.BackupSet(x, x.Base)}, nil
}

func (n *nodes) transfer(vol raid.VolumeID, body []byte) (any, error) {
	q := decode[wire.TransferRequest](body)
	_, data, _ := bytes.Cut(body, []byte("\n"))
	snapshot := n.snapshots[hex.EncodeToString(q.Stream.ID[:])]
	reply := wire.TransferReply{Next: q.Stream.Size, Has: !n.receiving[vol]}
	switch q.Step {
	case wire.StepChanges:
		base := make([]byte, len(snapshot))
		copy(base, n.snapshots[hex.EncodeToString(q.Stream.Base[:])])
		for at := 0; at < len(base); at += backup.BlockBytes {
			if !bytes.Equal(base[at:][:backup.BlockBytes], snapshot[at:][:backup.BlockBytes]) {
				reply.Spans = append(reply.Spans, wire.Span{Offset: uint64(at), Bytes: backup.BlockBytes})
			}
		}
	case wire.StepRead:
		for _, s := range q.Spans {
			data = append(data, snapshot[s.Offset:][:s.Bytes]...)
		}
		return data, nil
	case wire.StepWrite:
		if !n.receiving[vol] {
			return nil, membership.ErrInvalid
		}
		for _, s := range q.Spans {
			data = data[copy(n.volumes[vol][s.Offset:][:s.Bytes], data):]
		}
	case wire.StepEnd:
		delete(n.receiving, vol)
	}
	return reply, nil
}

// named returns the id of a volume, or 0.
func (n *nodes) named(name string) raid.VolumeID {
	for _, v := range n.State.Volumes {
		if v.Name == name {
			return v.ID()
		}
	}
	return 0
}

func (n *nodes) create(spec api.VolumeSpec) (api.Volume, error) {
	if !spec.DryRun && n.named(spec.Name) == 0 {
		c := statetest.Create(membership.Slot(*spec.Slot), 2, 1, 4)
		c.Name, c.Thin = spec.Name, true
		_, _ = hex.Decode(c.CopyOf[:], []byte(spec.Receives))
		r := n.Apply(1, c)
		if r.Err != nil {
			return api.Volume{}, r.Err
		}
		n.volumes[r.Volume] = make([]byte, spec.SizeBytes)
		n.receiving[r.Volume] = spec.Receives != ""
	}
	return api.Volume{ID: uint64(n.named(spec.Name))}, nil
}

func (n *nodes) deleteVolume(name string) {
	if v := n.State.Volume(n.named(name)); v != nil {
		n.Must(1, &membership.Delete{Vol: v.ID(), Epoch: v.Data.Epoch, Ver: v.Data.Ver})
		delete(n.volumes, v.ID())
	}
}
