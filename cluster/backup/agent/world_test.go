package agent

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/s3test"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/clustertime"
)

// world is three real agents between simulated nodes and a simulated bucket. The test holds the
// locks of both, except while it lets time pass.
type world struct {
	*nodes
	bucket  *s3test.Bucket
	config  backup.Config // reaches the bucket without faults
	random  *rand.Rand
	noise   *rand.Rand // for single requests, whose order the Go scheduler decides
	network network
	stops   [4]context.CancelFunc // by node
	running sync.WaitGroup
}

// network has the faults of the agents' connections.
type network struct {
	s3Status    int     // of every reply; 0: the server works
	s3Loss      float64 // the share of replies that get lost
	nodeLoss    float64
	partTime    time.Duration // for each started MiB
	frozenUntil [4]time.Time  // by node
}

// simulate runs a test in simulated time. It replaces the transport of the agents' clients.
func simulate(t *testing.T, seed uint64, level int, test func(*world)) {
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	synctest.Test(t, func(t *testing.T) {
		w := &world{bucket: s3test.New(), random: rand.New(rand.NewPCG(seed, 1)), noise: rand.New(rand.NewPCG(seed, 2))}
		w.nodes = &nodes{Cluster: statetest.New(t, level, 3, 1), skipped: 12 * time.Hour,
			polls: map[string]heardPoll{}, volumes: map[raid.VolumeID][]byte{}, receiving: map[raid.VolumeID]bool{},
			snapshots: map[string][]byte{}}
		w.addRepository()
		w.Lock()
		w.bucket.Lock()
		t.Cleanup(func() {
			w.bucket.Unlock()
			w.Unlock()
			w.running.Wait()
			time.Sleep(time.Hour) // the jobs of frozen agents end
		})
		for node := raid.NodeID(1); node <= 3; node++ {
			w.startAgent(node)
			w.running.Go(func() { w.watchClaims(t.Context(), node) })
		}
		test(w)
	})
}

func (w *world) check(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) addRepository() {
	c := backup.Config{URL: "s3://bucket", Endpoint: "http://s3.test", Region: "test", AccessKey: "id",
		SecretKey: "secret", Transport: w.bucket}
	key, _, err := backup.Init(w.T.Context(), c, w.T.TempDir()+"/key")
	w.check(err)
	c.Key = key
	w.config = c
	w.Must(1, &membership.RepositorySet{Repository: membership.Repository{Name: "off", URL: c.URL,
		Endpoint: c.Endpoint, Region: c.Region,
		Secrets: membership.RepositorySecrets{Key: key, AccessKey: c.AccessKey, SecretKey: c.SecretKey}}})
}

func (w *world) verifyDaily(slices int) {
	r := w.State.Backups().Repositories[0]
	r.DailySlices = slices
	w.Must(1, &membership.RepositorySet{Repository: r})
}

func (w *world) startAgent(node raid.NodeID) {
	http.DefaultTransport = s3test.Transport(func(req *http.Request) (*http.Response, error) {
		return w.send(node, req)
	})
	c, err := client.New(client.Config{Addresses: []string{"http://node.test"}})
	w.check(err)
	a := &Agent{Client: c, Log: slog.New(slog.DiscardHandler), transport: http.DefaultTransport}
	if *logAgents {
		a.Log = slog.New(slog.NewTextHandler(w.T.Output(), nil)).With("node", node)
	}
	var ctx context.Context
	ctx, w.stops[node] = context.WithCancel(w.T.Context())
	w.running.Go(func() { a.Run(ctx) })
}

// send carries an agent's request to its node or to the bucket.
func (w *world) send(node raid.NodeID, req *http.Request) (resp *http.Response, err error) {
	w.Lock()
	faults, luck := w.network, w.noise.Float64()
	delay := time.Duration(w.noise.Int64N(int64(time.Second)))
	w.Unlock()
	if strings.Contains(req.URL.Path, "/part-") {
		delay += faults.partTime * time.Duration(1+req.ContentLength>>20)
	}
	if err := poll.Pause(req.Context(), delay); err != nil {
		return nil, err
	}
	time.Sleep(time.Until(faults.frozenUntil[node])) // the request takes effect late, even if it is cancelled
	loss := faults.s3Loss
	switch {
	case req.URL.Host == "node.test":
		loss = faults.nodeLoss
		resp, err = w.serve(node, req)
	case faults.s3Status != 0:
		resp = s3test.Failure(faults.s3Status, "Simulated")
	default:
		resp, err = w.bucket.RoundTrip(req)
	}
	if luck < loss {
		return nil, syscall.ECONNRESET
	}
	return resp, err
}

// pass lets the agents work.
func (w *world) pass(d time.Duration) {
	w.bucket.Unlock()
	w.Unlock()
	time.Sleep(d)
	synctest.Wait()
	w.Lock()
	w.bucket.Lock()
}

func (w *world) await(what string, limit time.Duration, done func() bool) {
	w.T.Helper()
	for began := time.Now(); !done(); w.pass(5 * time.Second) {
		if time.Since(began) > limit {
			rows, _ := json.Marshal(w.State.Backups().AllSeries())
			w.T.Fatalf("not within %v: %s\n%s", limit, what, rows)
		}
	}
}

// settle waits until the agents have nothing left to do.
func (w *world) settle() {
	w.T.Helper()
	busy := func(x *membership.Series) bool {
		due := x.Due(clockAt(w.nowMs(1))) != "" || x.Due(clockAt(w.nowMs(1)+30*time.Minute.Milliseconds())) != ""
		// The node that has dated a failure may be ahead.
		retries := x.Failures > 0 && x.Due(clockAt(w.nowMs(1)+2*time.Hour.Milliseconds())) != ""
		return due || retries || x.Verification.Error != "" || x.Claim.Held(w.State)
	}
	restoring := func(x membership.BackupRestore) bool { return !x.Ended }
	w.await("all work is done", 6*time.Hour, func() bool {
		b := w.State.Backups()
		_, differs := w.State.WantedSeries()
		return !differs && !slices.ContainsFunc(b.AllSeries(), busy) && !slices.ContainsFunc(b.Restores, restoring)
	})
}

// addVolume creates a volume with random data.
func (w *world) addVolume(name string, blocks int) membership.Subject {
	_, err := w.create(api.VolumeSpec{Name: name, Slot: new(1 + len(w.volumes)),
		SizeBytes: uint64(blocks) * backup.BlockBytes})
	w.check(err)
	w.fill(w.volumes[w.named(name)])
	return membership.Subject{Vol: w.named(name)}
}

func (w *world) fill(data []byte) {
	for i := 0; i < len(data); i += 8 {
		binary.LittleEndian.PutUint64(data[i:], w.random.Uint64())
	}
}

func (w *world) schedule(x membership.Subject, keep membership.BackupKeep) {
	key := membership.SeriesKey{Repository: "off", Subject: x}
	w.check(w.propose(1, &membership.BackupSchedule{SeriesKey: key, Keep: keep}))
}

func (w *world) series(x membership.Subject) *membership.Series {
	return w.State.Backups().SeriesOf(membership.SeriesKey{Repository: "off", Subject: x})
}

// nextDay overwrites a block of each volume, and skips to when backups and verifications are due.
func (w *world) nextDay() {
	for _, v := range w.State.Volumes {
		data := w.volumes[v.ID()]
		w.fill(data[w.random.IntN(len(data)/backup.BlockBytes)*backup.BlockBytes:][:backup.BlockBytes])
	}
	w.skipped += 25 * time.Hour
}

// reports says whether status has a problem of a kind that mentions a text.
func (w *world) reports(kind, text string) bool {
	return slices.ContainsFunc(w.status().Problems, func(p report.Problem) bool {
		return strings.HasPrefix(p.Key, kind) && strings.Contains(p.What+p.Do, text)
	})
}

// audit restores every backup that is listed as ok. One of them must have each volume's present
// data, and status must report the others.
func (w *world) audit() {
	w.T.Helper()
	w.bucket.Unlock()
	defer w.bucket.Lock()
	r, err := backup.Open(w.T.Context(), w.config)
	w.check(err)
	all, err := r.List(w.T.Context(), "")
	w.check(err)
	unprotected := maps.Clone(w.volumes)
	for _, s := range all {
		for _, b := range s.Backups {
			switch {
			case b.Expired:
			case b.Damage == "":
				for _, v := range b.Volumes {
					if id := w.named(v.Name); bytes.Equal(w.extract(r, b, v), w.volumes[id]) {
						delete(unprotected, id)
					}
				}
			case !w.reports("backup-damaged", s.ID):
				w.T.Fatalf("status does not report that %s", b.Damage)
			}
		}
	}
	for id := range unprotected {
		w.T.Fatalf("no backup has the data of %s", w.State.VolumeName(id))
	}
}

func (w *world) extract(r *backup.Repository, b backup.Backup, v backup.Volume) []byte {
	image := make([]byte, v.Size)
	write := func(_ context.Context, spans []backup.Span, data []byte) error {
		for _, s := range spans {
			data = data[copy(image[s.Offset:][:s.Bytes], data):]
		}
		return nil
	}
	_, err := r.Restore(w.T.Context(), b, v.Name, backup.Target{Write: write})
	if err != nil || !bytes.Equal(image, w.snapshots[v.Snapshot]) {
		w.T.Fatalf("%s@%s is listed as ok, but restores wrong data, or: %v", v.Name, b.Stamp(), err)
	}
	return image
}

func clockAt(nowMs int64) clustertime.Clock { return clustertime.Clock{NowMs: nowMs} }
