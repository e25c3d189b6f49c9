package fence

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/aoe"
	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// run calls the agent with flags, or with none and lines on standard input.
func run(flags, stdin string) (int, string) {
	cmd, out := NewCommand(), &bytes.Buffer{}
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetIn(strings.NewReader(stdin))
	cmd.SetOut(out)
	cmd.SetErr(out)
	code := cli.Run(cmd, append([]string{}, strings.Fields(flags)...))
	return code, strings.Join(strings.Fields(out.String()), " ")
}

// node stands for the admin API of a storage node. Its status changes only when the test says so.
type node struct {
	url string

	mu       sync.Mutex
	status   report.Status
	requests []string
	silent   bool          // it cannot confirm a request
	delay    time.Duration // of each request

	// If set, these connect the node to a site.
	execute func(membership.Body) error
	update  func(*report.Status)
}

func newNode(t *testing.T, attached ...string) *node {
	n := &node{status: report.Status{Cluster: "c", Leader: 1, LeaseValid: true, FeatureLevel: membership.MaxFeatureLevel, Applied: 50,
		Hosts: []report.HostStatus{{Name: "a", MACs: []aoe.MAC{{2, 1}}}, {Name: "b", MACs: []aoe.MAC{{2, 2}}}},
		Volumes: []report.VolumeStatus{
			{ID: 2, Address: "e7.1", Slot: 1, Name: "one", Access: report.AccessHosts, Attached: attached},
			{ID: 1, Address: "e7.2", Slot: 2, Name: "two", Access: report.AccessNobody},
			{ID: 3, Address: "e7.3", Slot: 3, Name: "three", Access: report.AccessOpen}}}}
	mux := http.NewServeMux()
	manager := service.New(nodeBackend{node: n})
	manager.EnableReplication(nil, nil)
	for _, route := range rest.Routes(manager) {
		mux.Handle(route.Pattern, route.Handler)
	}
	mux.HandleFunc(lowlevel.PathStatus, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(report.LocalStatus{Status: n.current()}) // the agent reports what is missing
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	n.url = s.URL
	return n
}

// current returns a copy of the status that later changes do not affect.
func (n *node) current() *report.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.update != nil {
		n.update(&n.status)
	}
	s := n.status
	s.Volumes, s.Hosts = slices.Clone(s.Volumes), slices.Clone(s.Hosts)
	return &s
}

// nodeBackend puts the real routes of the resource API on top of a node.
type nodeBackend struct {
	service.Backend
	node *node
}

func (b nodeBackend) Status(_ context.Context, seen *service.Status, _ ...string) (*service.Status, error) {
	if seen != nil {
		time.Sleep(10 * time.Millisecond)
	}
	return &service.Status{Cluster: *b.node.current()}, nil
}

func (b nodeBackend) State(context.Context) (*membership.State, error) {
	return b.node.current().Hardware(), nil
}

func (b nodeBackend) Outline(context.Context) (*report.Status, error) { return b.node.current(), nil }
func (nodeBackend) Barrier(context.Context) error                     { return nil }
func (nodeBackend) UpToDate(context.Context) bool                     { return true }

func (b nodeBackend) Execute(_ context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	n := b.node
	n.mu.Lock()
	defer n.mu.Unlock()
	time.Sleep(n.delay)
	n.requests = append(n.requests, q.Type+" "+string(q.Body))
	if c, err := membership.ParseCommand(q.Type, q.Body); err == nil && n.execute != nil {
		if err := n.execute(c); err != nil {
			return nil, &api.Error{Status: http.StatusConflict, Message: err.Error(), Code: api.CodeConflict,
				Refused: true}
		}
	}
	if n.silent {
		return nil, &api.Error{Status: http.StatusServiceUnavailable, Message: "not confirmed", Code: api.CodeNoAnswer}
	}
	return &wire.AdminReply{}, nil
}

func (n *node) with(do func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do()
}

// Exit code 2 says that a host is fenced, so nothing else may end with it.
func TestActionsAndExitCodes(t *testing.T) {
	api := " --api " + newNode(t, "a").url + " --self x"
	for _, c := range []struct {
		flags, stdin string
		code         int
		says         string
	}{
		{"-o status -n a --volumes e7.1,two" + api, "", 0, "Status: ON"},
		{"-o status -n b --volumes /dev/etherd/e7.1,e7.2" + api, "", 2, "Status: OFF"},
		{"-o status -n b --volumes e7.1,e7.3" + api, "", 0, "Status: ON"},
		{"", "# from Pacemaker\n action = Status\nnodename=a\nport=b\npcmk_host_list=a b\nverbose=1\ndevices=\"e7.1\"\napi=" + strings.Fields(api)[1], 2, "OFF"},
		{"-o status -n a.example --volumes e7.1" + api, "", 1, "no host"},
		{"-o status -n a --volumes e7.9" + api, "", 1, "no volume"},
		{"-o off -n a --volumes e7.1" + api, "", 1, "attached again"},
		{"-o off -n b --volumes e7.1" + api + " --self b.example", "", 1, "does not fence itself"},
		{"-o off -n b --volumes e7.1" + api + " --self B", "", 1, "does not fence itself"},
		{"-o off -n B --volumes e7.1" + api + " --self B.Example", "", 1, "does not fence itself"},
		{"-o status -n A --volumes e7.1" + api, "", 0, "Status: ON"},
		{"-o monitor --volumes e7.1" + api, "", 0, ""},
		{"-o monitor --volumes e7.3" + api, "", 1, "open to all"},
		{"-o monitor --volumes e7.9" + api, "", 1, "no volume"},
		{"-o monitor --dir " + t.TempDir(), "", 1, "does not answer"},
		{"-o list" + api, "", 0, "a, b,"},
		{"-o validate-all --volumes e7.9 --api n1.invalid:7771", "", 0, ""},
		{"-o validate-all", "", 1, "--volumes"},
		{"-o validate-all --volumes e7.1 --api ftp://n1.invalid:1", "", 1, "https://host:port"},
		{"-o validate-all --volumes e7.1 --api https://n1.invalid:7772 --token-file " + t.TempDir() + "/none", "", 1, "token_file"},
		{"-o reboot -n a --volumes e7.1", "", 1, "pcmk_reboot_action=off"},
		{"-o dance", "", 1, "choose one of"},
		{"--nonsense", "", 1, "--help"},
		{"status", "", 1, "--action"},
		{"", "", 1, "--plug"},
		{"", "delay=soon", 1, "seconds"},
		{"-h", "", 0, "Exit codes"},
	} {
		if code, out := run(c.flags, c.stdin); code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%q %q: exit %d, want %d and %q:\n%s", c.flags, c.stdin, code, c.code, c.says, out)
		}
	}
}

func TestOffGoesThroughANodeThatCanConfirmIt(t *testing.T) {
	cutOff, silent, good := newNode(t), newNode(t), newNode(t, "a")
	cutOff.with(func() { cutOff.status.LeaseValid = false })
	silent.with(func() { silent.silent = true })
	flags := "-o off -n b --self a --volumes e7.1,e7.2 --api " + cutOff.url + "," + silent.url
	if code, out := run(flags+" --power-timeout 1", ""); code != 1 {
		t.Errorf("no node has confirmed it: exit %d: %s", code, out)
	}
	if code, out := run(flags+","+good.url, ""); code != 0 {
		t.Errorf("exit %d: %s", code, out)
	}
	good.with(func() {
		if want := []string{`detach {"vol":1,"hosts":["b"],"by":"a","seen":50}`, `detach {"vol":2,"hosts":["b"],"by":"a","seen":50}`}; !slices.Equal(good.requests, want) {
			t.Errorf("the requests are %q", good.requests)
		}
	})
}

func TestOffFinishesOnASlowCluster(t *testing.T) {
	defer func(was time.Duration) { firstAttempt = was }(firstAttempt)
	firstAttempt = 100 * time.Millisecond
	n := newNode(t, "a")
	n.with(func() { n.delay = firstAttempt * 2 / 3 })
	if code, out := run("-o off -n b --self a --volumes e7.1,e7.2 --api "+n.url, ""); code != 0 {
		t.Errorf("exit %d: %s", code, out)
	}
}

// Without "by", a host that has been fenced could fence the survivor.
func TestOffNamesItsOwnHostInAnySpelling(t *testing.T) {
	for _, c := range []struct {
		hosts    []string
		self, by string // by is empty if the agent must refuse
	}{
		{[]string{"db1"}, "DB1", "db1"},
		{[]string{"DB1"}, "db1.example", "DB1"},
		{[]string{"db1.example"}, "DB1", "db1.example"},
		{[]string{"db1", "DB1"}, "DB1", "DB1"},
		{[]string{"db1", "DB1"}, "Db1", ""},
	} {
		n := newNode(t)
		n.with(func() {
			for _, name := range c.hosts {
				n.status.Hosts = append(n.status.Hosts, report.HostStatus{Name: name})
			}
		})
		code, out := run("-o off -n b --volumes e7.1 --self "+c.self+" --api "+n.url, "")
		n.with(func() {
			sent := strings.Join(n.requests, "")
			if (c.by == "" && (code != 1 || sent != "")) || (c.by != "" && !strings.Contains(sent, `"by":"`+c.by+`"`)) {
				t.Errorf("%+v: exit %d, sent %s: %s", c, code, sent, out)
			}
		})
	}
}

func TestTheWatchdogResetsOnlyAHostThatIsKnownToBeFenced(t *testing.T) {
	n, dir := newNode(t, "a", "b"), t.TempDir()+"/state"
	check := func(when string, want int, change func()) {
		t.Helper()
		n.with(change)
		if code, out := run("-o check --state-dir "+dir, ""); code != want {
			t.Errorf("%s: exit %d, want %d: %s", when, code, want, out)
		}
	}
	on := func(host string) {
		t.Helper()
		if code, out := run("-o on -n "+host+" --self a --volumes e7.1 --state-dir "+dir+" --api "+n.url, ""); code != 0 {
			t.Fatal(out)
		}
	}
	s := &n.status
	on("b")
	if _, err := os.Stat(dir); err == nil {
		t.Error("this machine watches another host")
	}
	check("never unfenced", 0, func() {})
	on("a")
	check("attached", 0, func() {})
	check("the node lags", 0, func() { s.Volumes[0].Attached, s.Applied = nil, 49 })
	check("the node has no quorum", 1, func() { s.Applied, s.Leader = 51, 0 })
	check("fenced", 2, func() { s.Leader = 1 })
	check("another volume is in the slot", 0, func() { s.Volumes[0].ID = 9 })
}

func TestARecordOfAnOlderReleaseSurvivesASwappedName(t *testing.T) {
	n, dir := newNode(t, "a"), records(t.TempDir())
	n.with(func() {
		n.status.Volumes[1].Access, n.status.Volumes[1].Attached = report.AccessHosts, []string{"a", "b"}
	})
	if err := dir.keep(record{UUID: "c", Host: "a", Volumes: []raid.VolumeID{1}}); err != nil {
		t.Fatal(err)
	}
	code, out := run("-o status -n b --self a --volumes one --state-dir "+string(dir)+" --api "+n.url, "")
	if code != 0 {
		t.Errorf("b still has the recorded volume: exit %d: %s", code, out)
	}
}

func TestMonitorWarnsWithoutTheWatchdog(t *testing.T) {
	systemRoot = t.TempDir()
	defer func() { systemRoot = "/" }()
	flags := "-o monitor --self a --volumes e7.1 --api " + newNode(t, "a").url
	for _, c := range []struct{ file, text, says string }{
		{"proc/7/comm", "watchdogd\n", "is not running"},
		{"proc/8/comm", "watchdog\n", "lacks the check"},
		{"etc/watchdog.d/" + checkScript, "", ""},
	} {
		path := filepath.Join(systemRoot, c.file)
		os.MkdirAll(filepath.Dir(path), 0o700)
		os.WriteFile(path, []byte(c.text), 0o600)
		if code, out := run(flags, ""); code != 0 || !strings.Contains(out, c.says) || (out == "") != (c.says == "") {
			t.Errorf("with %s: exit %d: %s", c.file, code, out)
		}
	}
}

// The test with Pacemaker checks the metadata against the schema.
func TestMetadataAsksForUnfencing(t *testing.T) {
	code, out := run("", "action=metadata\n")
	var m metadata
	if err := xml.Unmarshal([]byte(out), &m); err != nil || code != 0 {
		t.Fatalf("exit %d, %v: %s", code, err, out)
	}
	if m.Name != Program || m.Actions[0] != (action{"on", 1, 1}) || slices.ContainsFunc(m.Actions, func(a action) bool { return a.Name == "reboot" }) {
		t.Errorf("%s has the actions %v", m.Name, m.Actions)
	}
	flags := NewCommand().Flags()
	for _, p := range m.Parameters {
		if flags.Lookup(p.Name) == nil || p.Content.Type == "" || p.Short.Text == "" {
			t.Errorf("parameter %+v", p)
		}
	}
}
