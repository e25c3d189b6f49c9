package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/integration/manual"
	"clade/integration/need"
	"clade/integration/wait"
)

const s3Keys = "AWS_ACCESS_KEY_ID=test-access\nAWS_SECRET_ACCESS_KEY=test-secret"

// s3Console runs commands in a directory with the file s3.env. They and the S3 servers share the
// loopback interface of one lab's first node.
type s3Console struct {
	t       testing.TB
	network *Lab
	dir     string
}

func newS3Console(t testing.TB, network *Lab) s3Console {
	c := s3Console{t, network, need.ShortDir(t, "s3")}
	must(t, os.WriteFile(c.dir+"/s3.env", []byte(s3Keys), 0o600))
	must(t, os.Symlink(network.Spec.Binary, c.dir+"/clade"))
	return c
}

// start begins a script whose commands go to a lab's cluster.
func (c s3Console) start(l *Lab, script string) (*exec.Cmd, *bytes.Buffer) {
	out := &bytes.Buffer{}
	cmd := exec.CommandContext(c.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, out, out
	cmd.Env = append(os.Environ(), "CLADE_DIR="+l.nodeDir("n1"), "PATH="+c.dir+":"+os.Getenv("PATH"))
	must(c.t, inside(c.network.nodeNamespace(0), cmd.Start))
	return cmd, out
}

// run runs a script, which must succeed and print the texts.
func (c s3Console) run(l *Lab, script string, texts ...string) string {
	c.t.Helper()
	cmd, out := c.start(l, script)
	if err := cmd.Wait(); err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			c.t.Errorf("%s does not say %q:\n%s", script, text, out)
		}
	}
	return out.String()
}

// serve returns the URL of a handler.
func (c s3Console) serve(h http.HandlerFunc) string {
	var listener net.Listener
	must(c.t, inside(c.network.nodeNamespace(0), func() (err error) {
		listener, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}))
	server := &http.Server{Handler: h}
	go func() { _ = server.Serve(listener) }()
	c.t.Cleanup(func() { _ = server.Close() })
	return "http://" + listener.Addr().String()
}

// seaweedFS starts a server with a bucket that has object lock, and returns a proxy for it.
func (c s3Console) seaweedFS() http.Handler {
	const address = "127.0.0.1:8333"
	cmd, _ := c.start(c.network, `set -a; . ./s3.env; mkdir weed
		exec weed -logdir=weed server -dir=weed -ip=127.0.0.1 \
		-master.telemetry=false -volume.max=100 -volume.minFreeSpace=0 -s3 -s3.port.iceberg=0`)
	c.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	transport := &http.Transport{DialContext: func(context.Context, string, string) (conn net.Conn, err error) {
		err = inside(c.network.nodeNamespace(0), func() error {
			conn, err = net.Dial("tcp", address)
			return err
		})
		return conn, err
	}}
	s3, err := minio.New(address, &minio.Options{Transport: transport,
		Creds: credentials.NewStaticV4("test-access", "test-secret", "")})
	must(c.t, err)
	wait.Until(c.t, "the S3 server has made a bucket", func() bool {
		return s3.MakeBucket(c.t.Context(), "bucket", minio.MakeBucketOptions{ObjectLocking: true}) == nil
	})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport, proxy.ErrorLog = transport, log.New(io.Discard, "", 0)
	return proxy
}

func (c s3Console) volume(l *Lab, name string) (v report.VolumeStatus) {
	c.t.Helper()
	must(c.t, json.Unmarshal([]byte(c.run(l, "clade volume show --json "+name)), &v))
	return v
}

// use connects the host web to an address, for one read or write.
func use(t testing.TB, h *Host, address string, request func(*initiator.Client) error) {
	t.Helper()
	at, err := volref.ParseAddress(address)
	must(t, err)
	c, err := h.NewClient(initiator.Config{MAC: [6]byte{2, 0, 0, 0, 9, 1}, Shelf: at.Shelf, Slot: at.Slot})
	must(t, err)
	must(t, request(c))
	must(t, c.Close())
}

// fillSite creates and backs up volumes, and returns the contents that each address must get back.
func fillSite(c s3Console, old *Lab) map[string][]byte {
	t, host, random := c.t, openHost(c.t, old), rand.NewChaCha8([32]byte{})
	images := map[string][]byte{}
	write := func(address string, size, offset, length int) {
		if images[address] == nil {
			images[address] = make([]byte, size)
		}
		data := images[address][offset:][:length]
		_, _ = random.Read(data)
		use(t, host, address, func(x *initiator.Client) error {
			return x.WriteAt(within(t, ample), data, int64(offset))
		})
	}
	c.run(old, "clade volume create gone --slot 1 --size 1MiB --thin")
	write("e7.1", mib, 0, mib)
	c.run(old, `clade backup create gone; clade volume delete gone --yes --force
		clade host add web --mac 02:00:00:00:09:01; clade shelf add 8
		clade volume create db --slot 1 --size 72MiB --thin --strict --attach web
		clade volume create wal --slot 2 --size 4MiB; clade group create pg db wal; clade group schedule pg --weekly 3
		clade volume create image --slot 257 --size 4MiB --thin; clade snapshot schedule image --weekly 5`)
	images["e7.4"], images["e7.1"] = images["e7.1"], nil // the first address that no volume had
	write("e7.1", 72*mib, 0, 68*mib)
	write("e7.2", 4*mib, 8192, mib)
	write("e8.1", 4*mib, 0, 3*mib)
	c.run(old, "clade backup create --group pg; clade snapshot create image s; clade volume clone image@s vm --slot 3")
	images["e7.3"] = bytes.Clone(images["e8.1"])
	write("e7.3", 4*mib, mib, 512)
	write("e7.1", 72*mib, 31*mib, 2*mib)
	c.run(old, `clade backup schedule --all --monthly 11; clade backup schedule --group pg --daily 6
		clade backup create image; clade backup create vm; clade backup create --group pg`)
	return images
}

// TestASiteIsRestoredByTheManual restores from a real S3 server, through throttling, an outage and
// a kill.
func TestASiteIsRestoredByTheManual(t *testing.T) {
	if testing.Short() {
		t.Skip("searches the SAN for a shelf, twice")
	}
	need.Program(t, "weed", "seaweedfs (conda-forge)")
	t.Parallel()
	old := newLab(t, Spec{Nodes: 1, Layout: "1+0", Slots: -1, DiskBytes: 2048 * mib})
	fresh := newLab(t, Spec{Nodes: 1, Layout: "1+0", Slots: -1, DiskBytes: 2048 * mib})
	c := newS3Console(t, fresh)
	server := c.seaweedFS()
	var throttling, hanging atomic.Bool
	var requests, secondParts, downUntilMs atomic.Int64
	endpoint := c.serve(func(w http.ResponseWriter, r *http.Request) {
		file := filepath.Base(r.URL.Path) // only the first backup of db has a second and a third part
		if file == "part-000002" && throttling.Load() && secondParts.Add(1) == 1 {
			downUntilMs.Store(time.Now().Add(5 * time.Second).UnixMilli())
		}
		switch {
		case time.Now().UnixMilli() < downUntilMs.Load():
			panic(http.ErrAbortHandler)
		case throttling.Load() && requests.Add(1)%5 == 0:
			http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		case hanging.Load() && file == "part-000003":
			<-r.Context().Done()
		default:
			server.ServeHTTP(w, r)
		}
	})
	page := manual.Page(t, "docs/protect/backup.md").With("https://s3.example.com", endpoint)
	c.run(old, page.Section("Set up backups").Script("repository add offsite"))
	images := fillSite(c, old)
	must(t, old.Do(FaultKillAll, "n1"))

	throttling.Store(true)
	hanging.Store(true)
	procedure := page.Section("Restore a site")
	c.run(fresh, procedure.Script("repository add"))
	t.Log(c.run(fresh, procedure.Script("--dry-run"), "as image (e8.1)", "adds shelf 8", "volume db had it last"))
	killed, said := c.start(fresh, "exec "+procedure.Script("--yes"))
	wait.Until(t, "the volumes exist", func() bool { return secondParts.Load() > 0 })
	wait.Until(t, "two parts are written", func() bool {
		return c.run(fresh, "clade snapshot receive db --where") == fmt.Sprintln(64*mib)
	})
	must(t, killed.Process.Signal(syscall.SIGKILL))
	if killed.Wait() == nil || !strings.Contains(said.String(), "waiting") {
		t.Errorf("the first attempt:\n%s", said)
	}
	hanging.Store(false)
	fetched := secondParts.Load()
	t.Log(c.run(fresh, procedure.Script("--yes"), "continuing db after 64 MiB", "as gone (e7.4)"))
	if secondParts.Load() != fetched {
		t.Error("a part that was written has been fetched again")
	}

	host := openHost(t, fresh)
	for address, want := range images {
		got := make([]byte, len(want))
		use(t, host, address, func(x *initiator.Client) error { return x.ReadAt(within(t, ample), got, 0) })
		if !bytes.Equal(got, want) {
			t.Errorf("%s has wrong data", address)
		}
	}
	if v := c.volume(fresh, "db"); !v.Strict || v.Group != "pg" || fmt.Sprint(v.Attached) != "[web]" {
		t.Errorf("%+v", v)
	}
	throttling.Store(false)
	c.run(fresh, "clade backup schedule", "11 monthly", "6 daily")
	c.run(fresh, "clade group show pg --json; clade snapshot schedule image --json", `"weekly": 3`, `"weekly": 5`)
	c.run(fresh, "clade backup create image; "+procedure.Script("--yes"), "skipped db")
}
