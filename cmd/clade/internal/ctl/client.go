// Package ctl has the commands that talk to a node: they show and change its cluster.
package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// fullMiB is how little room on the file system of its directory may be why a node does not run.
const fullMiB = 16

// requestTimeout limits a low-level request that involves other nodes.
const requestTimeout = 20 * time.Second

// ownerTimeout limits one that may wait for saturated disks.
const ownerTimeout = 45 * time.Second

// Target sends requests to the node that a command talks to, and turns their errors into exit codes
// and advice.
type Target struct {
	Dir  string
	addr string // addresses of the admin API, separated by commas

	remote  atomic.Pointer[client.Client]
	notices waitNotices
}

// Connect returns the client for a list of API addresses, or for the node in dir if the list is
// empty. Without a token file, https addresses take their token from the environment.
func Connect(dir string, addresses []string, tokenFile string) (*client.Client, error) {
	if len(addresses) == 0 {
		socket := filepath.Join(dir, "admin.sock")
		if c, err := config.LoadTolerant(dir); err == nil {
			socket = config.SocketPath(dir, c)
		}
		addresses = []string{"unix:" + socket}
	}
	token := func() (string, error) { return apiToken(tokenFile) }
	c, err := client.New(client.Config{Addresses: addresses, TokenFunc: token})
	if err != nil {
		return nil, refusal.UsageError("--api: %w", err)
	}
	return c, nil
}

// ConnectWithToken is Connect for a service: a missing token fails now, not at the first request.
func ConnectWithToken(dir string, addresses []string) (*client.Client, error) {
	c, err := Connect(dir, addresses, "")
	if err == nil && slices.ContainsFunc(addresses, func(a string) bool { return strings.Contains(a, "https://") }) {
		_, err = apiToken("")
	}
	return c, err
}

// client returns the client of the target. A remote one is kept, because it remembers which node
// has answered. A local one is not, because config.toml may appear while a command waits.
func (t *Target) client() (*client.Client, error) {
	if t.addr == "" {
		return Connect(t.Dir, nil, "")
	}
	if t.remote.Load() == nil {
		c, err := Connect(t.Dir, strings.Split(t.addr, ","), "")
		if err != nil {
			return nil, err
		}
		t.remote.CompareAndSwap(nil, c)
	}
	return t.remote.Load(), nil
}

// apiToken returns the token for https. It is never on a command line, where other users of the machine would see it.
func apiToken(file string) (string, error) {
	if token := strings.TrimSpace(os.Getenv("CLADE_TOKEN")); token != "" && file == "" {
		return token, nil
	}
	if file = cmp.Or(file, os.Getenv("CLADE_TOKEN_FILE")); file == "" {
		return "", refusal.Fail(refusal.Refused, "On a node: clade token create NAME --role admin. Store the token in a file, and set CLADE_TOKEN_FILE to the file's name.", "https needs a token")
	}
	token, err := datadir.ReadSecret(file)
	if err != nil {
		return "", refusal.Fail(refusal.Refused, "CLADE_TOKEN_FILE must name a file with a token.", "the token cannot be read: %w", err)
	}
	return token, nil
}

// get reads a low-level route. It does not report a slow node, because commands poll with it.
func (t *Target) get(ctx context.Context, path string, out any) error {
	c, err := t.client()
	if err != nil {
		return err
	}
	return t.explain(c.Do(ctx, http.MethodGet, path, nil, out))
}

// post sends a request to a low-level route.
func (t *Target) post(ctx context.Context, path string, in, out any) error {
	return t.request(func(c *client.Client) error { return c.Do(ctx, http.MethodPost, path, in, out) })
}

// open sends a request whose body or response is a stream. The caller closes the response, and
// passes an error to explain.
func (t *Target) open(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	c, err := t.client()
	if err != nil {
		return nil, err
	}
	return c.Open(ctx, method, path, body)
}

// explain gives an error of the client its exit code and the next step.
func (t *Target) explain(err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return apiError(e)
	}
	if e, ok := errors.AsType[*client.UnreachableError](err); ok {
		return t.unreachable(e.Err)
	}
	if _, ok := errors.AsType[*refusal.Failure](err); ok || err == nil {
		return err
	}
	return refusal.Fail(refusal.Failed, "Do both ends run the same release? See: clade version", "%w", err)
}

func (t *Target) unreachable(err error) error {
	if errors.Is(err, client.ErrNoProof) {
		return refusal.Fail(refusal.Refused,
			"Is it a token of this cluster, and still valid? See on a node: clade token list.",
			"%s: %w", t.addr, client.ErrNoProof)
	}
	if t.addr != "" {
		return refusal.Fail(refusal.Unreachable, "Does a node serve its admin API there? See admin.https in its config.toml.", "no answer from %s: %w", t.addr, err)
	}
	if errors.Is(err, os.ErrPermission) {
		return refusal.Fail(refusal.Unreachable, "Run this as the user that runs the node, or with sudo.", "no access to the node in %s: %w", t.Dir, err)
	}
	if free := datadir.FreeMiB(t.Dir); free >= 0 && free < fullMiB {
		return refusal.Fail(refusal.Unreachable,
			"Free some space there, then start the node: "+machine.StartCommand(context.Background(), t.Dir),
			"the node in %s does not answer, and the file system there is full", t.Dir)
	}
	return refusal.Fail(refusal.Unreachable,
		"Is it running? Start it: "+machine.StartCommand(context.Background(), t.Dir)+"\nIs it another directory? Use --dir, or --api https://host:port.",
		"the node in %s does not answer", t.Dir)
}

func apiError(e *api.Error) error {
	if len(e.Destroy) > 0 {
		return &refusal.Error{What: strings.TrimSuffix(e.Message, "; "+e.Next), Next: e.Next, Destroy: e.Destroy}
	}
	if e.Code == api.CodeNoRoute || (e.Status == http.StatusNotFound && e.Code == "") {
		return refusal.WithCode(api.CodeNeedsUpgrade, refusal.Fail(refusal.Failed,
			"If it runs an older release, upgrade it, or ask an upgraded node with --dir or --api.",
			"the node does not support this command: %s", e.Message))
	}
	code := refusal.Failed
	switch {
	case e.Refused:
		code = refusal.Refused
	case e.Status == http.StatusServiceUnavailable && e.Code != api.CodeUnfinished:
		code = refusal.Unreachable
	}
	what, hasNext := strings.CutSuffix(e.Message, "; "+e.Next)
	next := ""
	if hasNext && e.Next != "" {
		next = strings.ToUpper(e.Next[:1]) + e.Next[1:]
	}
	return refusal.WithCode(refusal.Code(e.Code), refusal.Fail(code, next, "%s", what))
}

// Status returns the node's own status, which needs no quorum and may be stale. Commands print from
// it, because every release has it, and scripts know its JSON keys. If volumes are given, the
// status may list only these.
func (t *Target) Status(ctx context.Context, volumes ...string) (*report.LocalStatus, error) {
	c, err := t.client()
	if err != nil {
		return &report.LocalStatus{}, err
	}
	s, err := ReadStatus(ctx, c, volumes)
	return s, t.explain(err)
}

// ReadStatus is Target.Status for a given client.
func ReadStatus(ctx context.Context, c *client.Client, volumes []string) (*report.LocalStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	s := &report.LocalStatus{}
	return s, c.Do(ctx, http.MethodGet, lowlevel.StatusOf(volumes...), nil, s)
}

// propose commits a command that has no route in the resource API. New commands get an api.Op
// instead: see docs/dev/decisions/0007-routes-are-not-generated.md.
func (t *Target) propose(ctx context.Context, b membership.Body) error {
	return t.request(func(c *client.Client) error { return sendProposal(ctx, c, b) })
}

func sendProposal(ctx context.Context, c *client.Client, b membership.Body) error {
	q, err := service.Proposal(b)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.Do(client.AsChange(ctx, q.Type), http.MethodPost, lowlevel.PathRequest, q, nil)
}

// findNode finds a node by name, number or cluster address. If the name of one node is the number of another, it returns the one with the name.
func findNode(s currentStatus, arg string) (*report.NodeStatus, error) {
	for _, called := range []func(*report.NodeStatus) string{
		func(n *report.NodeStatus) string { return n.Name },
		func(n *report.NodeStatus) string { return fmt.Sprint(n.ID) },
		func(n *report.NodeStatus) string { return n.Addr },
	} {
		for i := range s.Nodes {
			if n := &s.Nodes[i]; called(n) == arg {
				return n, nil
			}
		}
	}
	names := cli.Texts(s.Nodes, func(n report.NodeStatus) string { return n.Name })
	return nil, refusal.Refuse(refusal.NotFound, "The nodes are: "+strings.Join(names, ", "), "there is no node %q", arg)
}

// findVolume finds a volume by address, name or slot number.
func findVolume(s currentStatus, arg string) (*report.VolumeStatus, error) {
	return FindVolume(s.LocalStatus, arg, volref.Commands)
}

// FindVolume returns the one volume that an argument means, or an error with advice.
func FindVolume(s *report.LocalStatus, arg string, forms volref.Forms) (*report.VolumeStatus, error) {
	found := s.FindVolumes(arg, forms)
	switch len(found) {
	case 0:
		return nil, noVolume(s, arg)
	case 1:
		return found[0], nil
	}
	return nil, refusal.Fail(refusal.Refused, "Give its address: "+found[0].Address+" or "+found[1].Address,
		"%q is the slot of one volume and the name of another", arg)
}

// findDisk finds a disk by number or UUID, or by its path on the node that answers.
func findDisk(s currentStatus, arg string) (*report.DiskStatus, error) {
	for _, called := range []func(*report.DiskStatus) bool{
		func(d *report.DiskStatus) bool { return fmt.Sprint(d.ID) == arg || d.UUID == arg },
		func(d *report.DiskStatus) bool { return d.Node == s.Self && d.Label == membership.PathText(arg) },
	} {
		for i := range s.Disks {
			if d := &s.Disks[i]; called(d) {
				return d, nil
			}
		}
	}
	return nil, refusal.Refuse(refusal.NotFound, "See: clade disk list", "there is no disk %q", arg)
}

// noVolume is the error for what names no volume of a cluster.
func noVolume(s *report.LocalStatus, arg string) error {
	var addresses, names []string
	for i := range s.Volumes {
		if t := s.Volumes[i].Trash; t != nil && t.Name == arg {
			return refusal.Refuse(refusal.NotFound, "It is in the trash. To get it back: "+
				refusal.Command("volume", "undelete", arg), "there is no volume %q", arg)
		}
		addresses, names = append(addresses, s.Volumes[i].Address), append(names, s.Volumes[i].Name)
	}
	next := "There are no volumes yet. To create one: clade volume create --help"
	if len(addresses) > statusRowsMax {
		next = "See: clade volume list"
	} else if len(addresses) > 0 {
		next = "The volumes are: " + strings.Join(cli.Texts(byAddress(s.Volumes), func(v report.VolumeStatus) string {
			return named(&v)
		}), ", ")
	}
	if near := config.Nearest(arg, names); near != "" && strings.Trim(arg, "e.0123456789") != "" { // of addresses each is near to the next
		next = "Did you mean: " + near + " (" + addresses[slices.Index(names, near)] + ")"
	}
	return refusal.Refuse(refusal.NotFound, next, "there is no volume %q", arg)
}

// plan asks the node which moves there would be after a command. A dry run of the resource API only
// sums them up in sentences, but --json lists their sources and destinations.
func (t *Target) plan(ctx context.Context, c membership.Body) (moves []report.Move, err error) {
	q, err := service.Proposal(c)
	if err != nil {
		return nil, err
	}
	return moves, t.post(client.AsChange(ctx, q.Type), lowlevel.PathPlan, q, &moves)
}
