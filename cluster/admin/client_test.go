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

	"clade/cluster/admin/lowlevel"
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

// withoutRoutes answers as a node whose release lacks the route.
func withoutRoutes(w http.ResponseWriter, req *http.Request, node http.Handler) {
	req.URL.Path += "/unheard-of"
	node.ServeHTTP(w, req)
}

// losesResponses returns the address of a node that executes changes, then calls meanwhile, and
// then drops the connection.
func (n *node) losesResponses(meanwhile func()) string {
	return n.proxy(func(w http.ResponseWriter, req *http.Request, node http.Handler) {
		if req.Method == http.MethodGet {
			node.ServeHTTP(w, req)
			return
		}
		node.ServeHTTP(httptest.NewRecorder(), req)
		meanwhile()
		panic(http.ErrAbortHandler)
	})
}

// must returns a call's result. It panics on an error, which fails the test with a stack trace.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestClientCalls(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	n.ready()
	dir, address := n.dir, "unix:"+n.socket
	c := newClient(t, "", address, address) // with several addresses it resolves names first
	ctx, dryRun := t.Context(), api.ActionOptions{DryRun: true}
	equal := func(got, want any) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	disk := must(c.AddDisk(ctx, api.DiskSpec{Path: dir + "/d1.img", SizeBytes: diskBytes, Node: "n1"}))
	equal(must(c.Disk(ctx, disk.UUID)).ID, must(c.Disks(ctx))[0].ID)
	spec := api.VolumeSpec{Name: "db", SizeBytes: 16 << 20, Thin: true}
	equal(must(c.CreateVolume(ctx, spec)).ID, must(c.CreateVolume(ctx, spec)).ID)
	_, err := c.CreateVolume(ctx, api.VolumeSpec{Name: "db", SizeBytes: 4096})
	equal(api.HasCode(err, api.CodeExists), true)
	limit := api.VolumeUpdate{Limit: &api.LimitUpdate{IOPS: new(uint32(50))}}
	equal(must(c.UpdateVolume(ctx, "db", limit)).Limit, api.Limit{IOPS: 50})

	must(c.StartScrub(ctx, "db"))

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
	replacement := api.ReplacementSpec{DiskSpec: api.DiskSpec{Path: dir + "/d2.img", SizeBytes: diskBytes, Node: "n1"}}
	equal(must(c.ReplaceDisk(ctx, "1", replacement, dryRun)).DryRun, true)
	_, err = c.DeleteDisk(ctx, "1", dryRun)
	equal(api.HasCode(err, api.CodeInUse), true)
	equal(must(c.Capacity(ctx)).ProvisionedBytes, uint64(32<<20))

	equal(must(c.DeleteVolume(ctx, "db", api.DeleteOptions{DryRun: true})).DryRun, true)
	must(c.DeleteVolume(ctx, "db", api.DeleteOptions{}))
	_, err = c.Volume(ctx, "db")
	equal(api.HasCode(err, api.CodeNotFound), true)
	equal(len(must(c.Volumes(ctx))), 1)

	_, err = newClient(t, "", n.proxy(withoutRoutes)).Capacity(ctx)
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
	losesResponses := n.losesResponses(func() {})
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
	err = newClient(t, "", losesResponses, good).Do(ctx, "POST", lowlevel.PathRequest, scrub, nil)
	if !client.Temporary(err) {
		t.Errorf("a raw change was repeated: %v", err)
	}
	if _, err := newClient(t, "", down, noQuorum).Volumes(ctx); !client.Temporary(err) {
		t.Errorf("no node can answer: %v", err)
	}
}

// While the response to a change is lost, somebody gives the name to a new object.
func TestClientRepeatsNoChangeOnAnotherObject(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	ctx, good := t.Context(), "unix:"+n.socket
	c := newClient(t, "", good)
	racing := func(meanwhile func()) *client.Client { return newClient(t, "", n.losesResponses(meanwhile), good) }
	unknown := func(what string, err error) {
		t.Helper()
		if !client.Temporary(err) || !strings.Contains(err.Error(), "outcome unknown") {
			t.Errorf("%s: %v", what, err)
		}
	}
	newVolume := func() { must(c.CreateVolume(ctx, api.VolumeSpec{Name: "db", SizeBytes: 1 << 20, Thin: true})) }
	newVolume()
	must(racing(newVolume).DeleteVolume(ctx, "e7.1", api.DeleteOptions{}))
	must(c.Volume(ctx, "e7.1"))

	_, err := racing(func() {
		must(c.DeleteVolume(ctx, "db", api.DeleteOptions{}))
		newVolume()
	}).UpdateVolume(ctx, "db", api.VolumeUpdate{Name: "db", Labels: map[string]string{"old": "yes"}})
	unknown("the repetition of an update is rejected", err)
	n.expect("GET /v1/volumes/db", "", 200, `"id":3,`)
	if labels := must(c.Volume(ctx, "db")).Labels; len(labels) > 0 {
		t.Errorf("the new volume has the labels %v", labels)
	}

	newSnapshot := func() { must(c.CreateSnapshot(ctx, "db", api.SnapshotSpec{Name: "s"})) }
	newSnapshot()
	must(racing(newSnapshot).DeleteSnapshot(ctx, "db", "s", api.ActionOptions{}))
	must(c.Snapshot(ctx, "db", "s"))

	newHost := func() { must(c.CreateHost(ctx, api.HostSpec{Name: "web", MACs: []string{"02:00:00:00:00:11"}})) }
	newHost()
	unknown("deleting a host", racing(newHost).DeleteHost(ctx, "web"))
	must(c.Host(ctx, "web"))

	attach := func() { must(c.Attach(ctx, "db", "web", api.AttachOptions{})) }
	attach()
	if err := racing(func() {}).Detach(ctx, "db", "web", api.DetachOptions{}); err != nil {
		t.Errorf("a detach of the same host is repeated: %v", err)
	}
	attach()
	unknown("detaching a host", racing(func() {
		if err := c.DeleteHost(ctx, "web"); err != nil {
			t.Error(err)
		}
		must(c.CreateHost(ctx, api.HostSpec{Name: "web", MACs: []string{"02:00:00:00:00:12"}}))
		attach()
	}).Detach(ctx, "db", "web", api.DetachOptions{}))
	n.expect("GET /v1/volumes/db", "", 200, `"hosts":["web"]`)

	newToken := func() { must(c.CreateToken(ctx, api.TokenSpec{Name: "ops", Role: "read"})) }
	newToken()
	unknown("revoking a token", racing(newToken).DeleteToken(ctx, "ops"))
	if err := racing(func() {}).DeleteToken(ctx, "ops"); err != nil {
		t.Errorf("the token is gone, so the outcome is known: %v", err)
	}

	var sent []string
	watched := n.proxy(func(w http.ResponseWriter, req *http.Request, node http.Handler) {
		if req.Method != http.MethodGet {
			sent = append(sent, req.URL.RequestURI())
		}
		node.ServeHTTP(w, req)
	})
	c = newClient(t, "", watched, good)
	err = errors.Join(c.Undrain(ctx, "n1"), c.CancelEvacuation(ctx, "1"))
	want := []string{"/v1/nodes/n1/drain?id=1", "/v1/disks/" + must(c.Disk(ctx, "1")).UUID + "/evacuation"}
	if err != nil || !slices.Equal(sent, want) {
		t.Errorf("sent %q: %v", sent, err)
	}
	n.expect("DELETE /v1/nodes/n1/drain?id=2", "", 404, "has id 1")
}

// A paused node finds a request in its socket after the caller has timed out and detached the host.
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
		held <- req.URL.RequestURI()
		giveUp()
		<-req.Context().Done()
	})
	if _, err := newClient(t, "", paused).Attach(ctx, "db", "web", api.AttachOptions{}); !client.Temporary(err) {
		t.Fatal(err)
	}
	n.expect("DELETE /v1/volumes/db/attachments/web", "", 204)
	if text := n.expect("PUT "+<-held, "", 409); !strings.Contains(text, `"code":"changed"`) {
		t.Errorf("the late attach: %s", text)
	}
}
