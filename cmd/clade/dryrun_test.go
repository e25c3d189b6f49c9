//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/local/datadir"
	"clade/membership"
)

// action is a row of the table in dryrun_table_test.go: one change, as a command line and as an API
// request. A change that has only one of these forms leaves the other empty.
type action struct {
	cli     string // without "clade"
	api     string // method, path and body, separated by spaces
	refused bool
}

func accepted(cli, api string) action { return action{cli, api, false} }
func refused(cli, api string) action  { return action{cli, api, true} }

// stage brings a cluster into some state, and tries actions in it.
type stage struct {
	at      string // the node that is asked
	prepare func(s sites)
	actions []action
	// concurrent actions are all refused, but only after a timeout.
	concurrent bool
}

// TestDryRunsPredictTheVerdict runs each action first dry and then for real. The dry run must
// change nothing, and both must end alike. Each story is played with the CLI and with the API.
func TestDryRunsPredictTheVerdict(t *testing.T) {
	t.Parallel()
	for name, story := range dryRunStories {
		for _, form := range []string{"cli", "api"} {
			t.Run(name+"/"+form, func(t *testing.T) {
				t.Parallel()
				s := story.build(t)
				for _, st := range story.stages {
					st.play(s, form)
				}
			})
		}
	}
}

func (st *stage) play(s sites, form string) {
	if st.concurrent && testing.Short() {
		s.t.Skip("the remaining actions wait for timeouts")
	}
	if st.prepare != nil {
		st.prepare(s)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, a := range st.actions {
		byCLI := a.api == "" || (form == "cli" && a.cli != "")
		try := func(dry bool) (verdict, output string) {
			if byCLI {
				return s.tryCommand(st.at, a.cli, dry)
			}
			return s.tryRequest(st.at, a.api, dry)
		}
		if st.concurrent {
			if byCLI == (form == "cli") {
				wg.Go(func() { a.compare(s, st.at, try) })
			}
			continue
		}
		if a.compare(s, st.at, try); s.t.Failed() {
			s.t.FailNow() // later actions depend on this one
		}
	}
}

func (a action) compare(s sites, at string, try func(dry bool) (verdict, output string)) {
	before := s.configuration(at)
	predicted, dryOutput := try(true)
	if after := s.configuration(at); after != before {
		s.t.Errorf("%+v: the dry run has changed\n%s\ninto\n%s", a, before, after)
	}
	actual, output := try(false)
	if predicted != actual || (actual != "") != a.refused {
		s.t.Errorf("%+v at %s\ndry run: %q\n%s\nreal: %q\n%s", a, at, predicted, dryOutput, actual, output)
	}
}

// configuration describes what actions change, and a cluster with paused migrations does not.
func (s sites) configuration(at string) string {
	if s.nodes[at] == nil {
		return ""
	}
	state, err := s.nodes[at].State(s.t.Context())
	if err != nil {
		return err.Error()
	}
	out := fmt.Sprintln("rebalancing", state.Moving.Rebalance)
	for _, n := range state.Nodes {
		out += fmt.Sprintln("node", n.Name, n.Draining, n.Retires, n.Leaving, n.Public)
	}
	for _, d := range state.Disks {
		out += fmt.Sprintln("disk", d.ID, d.UUID, d.Evacuating, d.State == membership.DiskDetached)
	}
	for _, v := range state.Volumes {
		out += fmt.Sprintln("volume", v.Name, v.Choice.Disks, v.Rollbacks(), v.Data.ForcedIn, v.Access.Hosts,
			len(v.Exports), state.Groups.Of(v.ID()) != nil)
	}
	for _, h := range state.Hosts {
		out += fmt.Sprintln("host", h.Name, h.MACs, h.LoginIndex, h.RevokeIndex)
	}
	out += fmt.Sprintln("hosts", len(state.Hosts), "tokens", len(state.Credentials.Tokens))
	return out + fmt.Sprintln("groups", len(state.Groups.All), len(state.Groups.Sets))
}

var exitCode = regexp.MustCompile(`\[exit \d+\]`)

// tryCommand returns the exit code of a command as its verdict, or "" on success.
func (s sites) tryCommand(at, command string, dry bool) (verdict, output string) {
	args := strings.Fields(command)
	if cmd, _, _ := newRootCommand().Find(args); cmd.Flag("dir") != nil {
		args = append(args, "--dir", "$WORK/"+at)
	}
	if dry {
		args = append(args, "--dry-run")
	}
	output = s.run(args)
	return exitCode.FindString(output), output
}

// tryRequest returns the HTTP status and the error code as the verdict, or "" on success.
func (s sites) tryRequest(at, request string, dry bool) (verdict, output string) {
	if manifests, _ := filepath.Glob(s.work + "/nas/*/*/manifest"); len(manifests) > 0 { // its id is random
		request = strings.ReplaceAll(request, "$SERIES", filepath.Base(filepath.Join(manifests[0], "../..")))
	}
	method, path, body := splitRequest(strings.ReplaceAll(request, "$WORK", s.work))
	if dry && strings.Contains(path, "?") {
		path += "&dry_run=true"
	} else if dry {
		path += "?dry_run=true"
	}
	socket := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(s.work, at, datadir.SocketFile))
	}}
	defer socket.CloseIdleConnections()
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	if err != nil {
		return "invalid request", err.Error()
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := socket.RoundTrip(req)
	if err != nil {
		s.t.Error(err)
		return "no answer", err.Error()
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode < 300 {
		return "", string(raw)
	}
	var failure struct{ Code string }
	return fmt.Sprint(resp.Status, " ", json.Unmarshal(raw, &failure) == nil, " ", failure.Code), string(raw)
}

func splitRequest(request string) (method, path, body string) {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ = strings.Cut(rest, " ")
	return method, path, body
}

// TestEveryDryRunIsInTheTable: each command with --dry-run, and each route with dry_run, needs an
// accepted and a refused action. The web UI has no dry runs of its own: it sends these requests.
func TestEveryDryRunIsInTheTable(t *testing.T) {
	t.Parallel()
	missing := map[string]bool{}
	need := func(what string) { missing["accepted: "+what], missing["refused: "+what] = true, true }
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Flags().Lookup("dry-run") != nil && cmd.Parent().Name() != "initiator" { // it has its own table
			need(cmd.CommandPath())
		}
		for _, c := range cmd.Commands() {
			walk(c)
		}
	}
	walk(newRootCommand())
	delete(missing, "accepted: clade disk forget")       // testdata/script/forget has the orphaned data for it
	delete(missing, "accepted: clade invitation revoke") // ids are random: see the next test
	for _, privileged := range []string{"clade host disconnect", "clade lab down"} {
		delete(missing, "accepted: "+privileged)
		delete(missing, "refused: "+privileged)
	}
	routes := http.NewServeMux()
	for _, pattern := range dryRunRoutes(t) {
		need(pattern)
		routes.Handle(pattern, http.NotFoundHandler())
	}
	delete(missing, "accepted: "+api.OpForgetDisk.Route) // the two commands above use these routes
	delete(missing, "accepted: "+api.OpRevokeInvite.Route)
	for _, story := range dryRunStories {
		for _, st := range story.stages {
			for _, a := range st.actions {
				verdict := map[bool]string{false: "accepted: ", true: "refused: "}[a.refused]
				cmd, _, _ := newRootCommand().Find(strings.Fields(a.cli))
				delete(missing, verdict+cmd.CommandPath())
				method, path, _ := splitRequest(a.api)
				req, err := http.NewRequestWithContext(t.Context(), method, "http://localhost"+path, nil)
				if err != nil {
					t.Fatal(err)
				}
				_, pattern := routes.Handler(req)
				delete(missing, verdict+pattern)
			}
		}
	}
	for _, what := range slices.Sorted(maps.Keys(missing)) {
		t.Errorf("add a row to dryRunStories, %s", what)
	}
}

func TestADryRunLeavesAnInvitationOpen(t *testing.T) {
	t.Parallel()
	s := threeDisks(t)
	s.expect("n1", "node invite")
	id := regexp.MustCompile(`(?m)^(\S+) +node`).FindStringSubmatch(s.expect("n1", "invitation list"))[1]
	s.expect("n1", "invitation revoke --dry-run "+id, "nothing was changed")
	s.expect("n1", "invitation revoke "+id, "is revoked")
}

// dryRunRoutes asks a node which of its routes have the parameter dry_run.
func dryRunRoutes(t *testing.T) (patterns []string) {
	_, text := threeDisks(t).tryRequest("n1", "GET /v1/openapi.json", false)
	var doc struct {
		Paths map[string]map[string]struct{ Parameters []struct{ Name string } }
	}
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			if slices.Contains(op.Parameters, struct{ Name string }{"dry_run"}) {
				patterns = append(patterns, strings.ToUpper(method)+" "+path)
			}
		}
	}
	if len(patterns) == 0 {
		t.Fatal("no route has a dry run")
	}
	return patterns
}
