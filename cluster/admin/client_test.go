package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
)

func newClient(t *testing.T, token string, addresses ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addresses: addresses, Token: token, Timeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// proxy returns the address of a server that passes requests on to the node, through a filter.
func (n *node) proxy(filter func(w http.ResponseWriter, req *http.Request, node http.Handler)) string {
	p := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "node"})
	p.Transport = n.overSocket().Transport
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { filter(w, req, p) }))
	n.t.Cleanup(s.Close)
	return s.URL
}

// onlyOlderRoutes hides the resource API, as a node of the previous release does.
func onlyOlderRoutes(w http.ResponseWriter, req *http.Request, node http.Handler) {
	older := []string{"GET " + PathStatus, "GET " + PathSnapshots, "GET " + PathTokens, "POST " + PathRequest,
		"POST " + PathPlan, "POST " + PathDisk, "POST " + PathClone}
	if slices.Contains(older, req.Method+" "+req.URL.Path) {
		node.ServeHTTP(w, req)
	} else {
		http.NotFound(w, req)
	}
}

// must returns a call's result. It panics on an error, which fails the test with a stack trace.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestClientWithNewAndOlderNodes(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"new", "older"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			n := newNode(t, nil)
			n.ready()
			c := newClient(t, "", "unix:"+n.socket)
			if release == "older" {
				c = newClient(t, "", n.proxy(onlyOlderRoutes))
			}
			exerciseClient(t, c, n.dir)
		})
	}
}

func exerciseClient(t *testing.T, c *client.Client, dir string) {
	ctx, dryRun := t.Context(), api.ActionOptions{DryRun: true}
	equal := func(got, want any) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	disk := must(c.AddDisk(ctx, api.DiskSpec{Path: dir + "/d1.img", SizeBytes: 2 << 30, Node: "n1"}))
	equal(must(c.Disk(ctx, disk.UUID)).ID, must(c.Disks(ctx))[0].ID)
	spec := api.VolumeSpec{Name: "db", SizeBytes: 16 << 20, Thin: true}
	equal(must(c.CreateVolume(ctx, spec)).ID, must(c.CreateVolume(ctx, spec)).ID)
	_, err := c.CreateVolume(ctx, api.VolumeSpec{Name: "db", SizeBytes: 4096})
	equal(api.HasCode(err, api.CodeExists), true)
	limit := api.VolumeUpdate{Limit: &api.LimitUpdate{IOPS: new(uint32(50))}}
	equal(must(c.UpdateVolume(ctx, "db", limit)).Limit, api.Limit{IOPS: 50})

	const name = "a b?%"
	must(c.CreateSnapshot(ctx, "db", api.SnapshotSpec{Name: name}))
	equal(must(c.Export(ctx, "db", name, api.ExportSpec{Slot: new(9)})).Export.Address, "e7.9")
	equal(c.Unexport(ctx, "db", name), nil)
	equal(must(c.Rollback(ctx, "db", name, api.RollbackOptions{DryRun: true})).DryRun, true)
	equal(must(c.SetSchedule(ctx, "db", api.Schedule{})), must(c.Schedule(ctx, "db")))
	from := &api.SnapshotRef{Volume: "db", Snapshot: name}
	copied := must(c.CreateVolume(ctx, api.VolumeSpec{Name: "copy", FromSnapshot: from}))
	equal(c.Wait(ctx, fmt.Sprint("copy-", copied.ID)), nil)
	for _, dots := range []string{"", ".", ".."} { // as a path, each of them would name the volume
		_, err = c.DeleteSnapshot(ctx, "db", dots, api.ActionOptions{})
		equal(api.HasCode(err, api.CodeNotFound) || api.HasCode(err, api.CodeInvalid), true)
	}
	must(c.DeleteSnapshot(ctx, "db", must(c.Snapshot(ctx, "db", name)).ID, api.ActionOptions{}))
	equal(len(must(c.Snapshots(ctx, "db"))), 0)

	must(c.CreateHost(ctx, api.HostSpec{Name: "web", MACs: []string{"02:00:00:00:00:11"}}))
	must(c.PutHost(ctx, api.HostSpec{Name: "web", MACs: []string{"02:00:00:00:00:12"}}))
	attachment := must(c.Attach(ctx, "db", "web", api.AttachOptions{}))
	equal(must(c.Attachments(ctx, "db")), []api.Attachment{*attachment})
	equal(must(c.Hosts(ctx)), []api.Host{*must(c.Host(ctx, "web"))})
	equal(c.Detach(ctx, "db", "web", api.DetachOptions{}), nil)
	equal(c.DeleteHost(ctx, "web"), nil)

	created := must(c.CreateToken(ctx, api.TokenSpec{Name: "ops", Role: "read"}))
	equal(must(c.Tokens(ctx)), []api.Token{created.Token})
	equal(c.DeleteToken(ctx, "ops"), nil)

	must(c.Drain(ctx, "n1", dryRun))
	equal(must(c.Node(ctx, "n1")).Draining, false)
	equal(errors.Join(c.Undrain(ctx, "n1"), c.CancelRetirement(ctx, "n1"), c.CancelEvacuation(ctx, "1")), nil)
	replacement := api.ReplacementSpec{DiskSpec: api.DiskSpec{Path: dir + "/d2.img", SizeBytes: 2 << 30}}
	equal(must(c.ReplaceDisk(ctx, "1", replacement, dryRun)).DryRun, true)
	_, err = c.DeleteDisk(ctx, "1", dryRun)
	equal(api.HasCode(err, api.CodeInUse), true)
	equal(must(c.Capacity(ctx)).ProvisionedBytes, uint64(32<<20))

	equal(must(c.DeleteVolume(ctx, "db", api.DeleteOptions{DryRun: true})).DryRun, true)
	must(c.DeleteVolume(ctx, "db", api.DeleteOptions{}))
	_, err = c.Volume(ctx, "db")
	equal(api.HasCode(err, api.CodeNotFound), true)
	equal(len(must(c.Volumes(ctx))), 1)

	err = c.Do(ctx, "POST", PathRequest, map[string]any{"kind": "propose", "type": "of_a_later_release"}, nil)
	equal(api.HasCode(err, api.CodeNeedsUpgrade), true)
}

func TestClientFailsOver(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	ctx, good := t.Context(), "unix:"+n.socket
	down := "unix:" + n.dir + "/none"
	noQuorum := n.proxy(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		answer(w, http.StatusServiceUnavailable, api.Error{Message: "no quorum", Code: api.CodeNoAnswer})
	})
	losesResponses := n.proxy(func(_ http.ResponseWriter, req *http.Request, node http.Handler) {
		node.ServeHTTP(httptest.NewRecorder(), req)
		panic(http.ErrAbortHandler)
	})
	fresh := func() *client.Client { return newClient(t, "", down, noQuorum, losesResponses, good) }

	c := fresh()
	v := must(c.CreateVolume(ctx, api.VolumeSpec{Name: "db", SizeBytes: 1 << 20}))
	if v.ID != 1 || c.Address() != good {
		t.Errorf("volume %d through %s", v.ID, c.Address())
	}
	must(fresh().DeleteVolume(ctx, "db", api.DeleteOptions{}))
	numbered := api.VolumeSpec{Name: "vol" + api.SlotPlaceholder, SizeBytes: 1 << 20}
	if _, err := newClient(t, "", down, losesResponses, good).CreateVolume(ctx, numbered); !client.Temporary(err) ||
		len(must(c.Volumes(ctx))) != 1 {
		t.Errorf("a request that is unsafe to repeat: %v", err)
	}
	_, err := newClient(t, "", down, good).DeleteVolume(ctx, "db", api.DeleteOptions{})
	if !api.HasCode(err, api.CodeNotFound) {
		t.Errorf("deleting a missing volume: %v", err)
	}
	if _, err := fresh().AddDisk(ctx, api.DiskSpec{Path: n.dir + "/d2.img"}); !api.HasCode(err, api.CodeInvalid) {
		t.Errorf("a device without its node: %v", err)
	}
	scrub := map[string]any{"kind": "scrub", "vol": 1}
	if err := newClient(t, "", losesResponses, good).Do(ctx, "POST", PathRequest, scrub, nil); !client.Temporary(err) {
		t.Errorf("a raw change was repeated: %v", err)
	}
	if _, err := newClient(t, "", down, noQuorum).Volumes(ctx); !client.Temporary(err) {
		t.Errorf("no node can answer: %v", err)
	}
}

// A paused node finds a request in its socket after the caller has given up and detached the host.
func TestAbandonedAttachHasNoEffect(t *testing.T) {
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4096,"access":"nobody"}`, 201)
	n.expect("POST /v1/hosts", webSpec, 201)

	conn := must(net.Dial("unix", n.socket)).(*net.UnixConn)
	defer conn.Close()
	must(io.WriteString(conn, "PUT /v1/volumes/db/attachments/web HTTP/1.1\r\nHost: node\r\n\r\n"))
	if err := conn.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	must(io.ReadAll(conn))
	n.expect("GET /v1/volumes/db", "", 200, `"access":"nobody"`)

	// The Go client is safe even if the node never sees the connection close.
	held := make(chan string, 1)
	ctx, giveUp := context.WithTimeout(t.Context(), time.Minute)
	defer giveUp()
	paused := n.proxy(func(w http.ResponseWriter, req *http.Request, node http.Handler) {
		if req.Method == http.MethodGet {
			node.ServeHTTP(w, req)
			return
		}
		held <- string(must(io.ReadAll(req.Body)))
		giveUp()
		<-req.Context().Done()
	})
	if _, err := newClient(t, "", paused).Attach(ctx, "db", "web", api.AttachOptions{}); !client.Temporary(err) {
		t.Fatal(err)
	}
	n.expect("DELETE /v1/volumes/db/attachments/web", "", 204)
	if text := n.expect("POST "+PathRequest, <-held, 409); !strings.Contains(text, `"code":"changed"`) {
		t.Errorf("the late attach: %s", text)
	}
}
