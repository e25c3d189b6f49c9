package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/cluster/core/report"
)

// Replace lets a node's machine be lost with all its disks and puts a new one in its place, as
// docs/operate/recovery.md says: another name and address, empty disks that take over the lost
// ones' shards. The lost node is removed from the cluster; it returns the new one's name. The disks
// are not filled yet: AwaitHealthy waits for that. All others have to be up, and to do without its
// disks.
func (l *Lab) Replace(ctx context.Context, node string) (string, error) {
	i, err := l.index(node)
	if err != nil {
		return "", err
	}
	if m := l.Nodes[i].Machine; m != "" {
		return "", &UsageError{fmt.Errorf("lab: %s shares machine %s: only a lab without --per-machine replaces nodes", node, m)}
	}
	if len(l.Nodes) < 2 {
		return "", fmt.Errorf("lab: %s is the only node, so its data would be lost", node)
	}
	for began := time.Now(); ; { // a busy machine may be late with a heartbeat
		s, err := l.AskCluster(ctx)
		if err == nil {
			err = replaceable(s, node)
		}
		if err == nil {
			break
		}
		if time.Since(began) > replaceSettles || ctx.Err() != nil {
			return "", err
		}
		time.Sleep(statusRetryMs * time.Millisecond)
	}
	running, err := l.processesOf(node)
	if err == nil && len(running) > 0 {
		err = l.endAtOnce([]int{i})
	}
	if err != nil {
		return "", err
	}
	var disks []report.DiskStatus
	err = Await(ctx, l, "the end of "+node, func(s *NodeStatus) bool {
		disks = s.Disks
		return slices.ContainsFunc(s.Nodes, func(n report.NodeStatus) bool { return n.Name == node && n.State == "down" })
	})
	if err != nil {
		return "", err
	}
	if err := l.newMachine(i); err != nil {
		return "", err
	}
	name, peer := l.Nodes[i].Name, (i+1)%len(l.Nodes)
	token, err := l.invite(ctx, peer)
	if err != nil {
		return "", err
	}
	if _, err := l.Run(ctx, i, append([]string{"join", token}, l.memberFlags(i, nil)...)); err != nil {
		return "", err
	}
	if err := l.Serve(i); err != nil {
		return "", err
	}
	if err := l.awaitUp(ctx, i); err != nil {
		return "", err
	}
	number := 0
	for _, d := range disks {
		if d.NodeName != node {
			continue
		}
		args := append([]string{"disk", "replace", strconv.Itoa(int(d.ID)), l.diskPath(name, number)}, l.via(name)...)
		if err := patiently(ctx, func() error { _, err := l.Run(ctx, i, args); return err }); err != nil { // refused until the lost node's lease has ended
			return "", err
		}
		number++
	}
	_, err = l.Run(ctx, peer, append([]string{"node", "remove", "--yes", node}, l.via(l.Nodes[peer].Name)...))
	return name, err
}

// replaceSettles is how long Replace waits for a cluster that cannot do without the node just now.
const replaceSettles = 5 * time.Second

// replaceable says why a node must not be lost now.
func replaceable(s *NodeStatus, node string) error {
	for _, n := range s.Nodes {
		if n.Name != node && n.State != "up" { // the new node may need it to join
			return fmt.Errorf("lab: %s is %s: start it first (clade lab fault restart %s)", n.Name, n.State, n.Name)
		}
	}
	for _, d := range s.Disks {
		if d.NodeName == node && len(d.NeededBy) > 0 {
			return fmt.Errorf("lab: without disk %d of %s the data of %s would be lost: wait until all others are filled (clade lab status)",
				d.ID, node, strings.Join(d.NeededBy, ", "))
		}
	}
	return nil
}

// invite has the i-th node let one machine join, and returns what that has to show.
func (l *Lab) invite(ctx context.Context, i int) (string, error) {
	out, err := l.Run(ctx, i, append([]string{"node", "invite", "--json"}, l.via(l.Nodes[i].Name)...))
	if err != nil {
		return "", err
	}
	var said struct {
		Token string `json:"token"`
	}
	if err := json.Unmarshal([]byte(out), &said); err != nil || said.Token == "" {
		return "", fmt.Errorf("lab: clade node invite printed %q", out)
	}
	return said.Token, nil
}

// newMachine makes the i-th member a new machine on new cables, with new disks; the old one's files and namespace go.
func (l *Lab) newMachine(i int) error {
	old, oldSpace := l.Nodes[i], l.nodeNamespace(i)
	if err := removeNamespace(oldSpace); err != nil { // its cables go with it
		return err
	}
	if err := CheckLogFile(l.LogPath(l.Nodes[i].Name)); err != nil { // the log is about to be removed
		return err
	}
	if err := l.removeFiles(i); err != nil {
		return err
	}
	host := 1 + slices.MaxFunc(l.Nodes, func(a, b Member) int { return a.Host - b.Host }).Host
	l.mu.Lock()
	l.Nodes[i] = Member{Name: fmt.Sprintf("n%d", host), Witness: old.Witness, Host: host, Rack: old.Rack,
		Binary: old.Binary} // the cluster may have been upgraded since it started with Spec.Binary
	err := l.saveNode(i)
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.Nodes[i].plugIn(l)
}

// plugIn makes the machine of a member of l: namespace, cables, disks.
func (n *Member) plugIn(l *Lab) error {
	i, err := l.index(n.Name)
	if err != nil {
		return err
	}
	if err := makeNamespace(l.nodeNamespace(i)); err != nil {
		return err
	}
	san, err := openSpace(l.SANNamespace())
	if err != nil {
		return err
	}
	defer san.close()
	net, err := openSpace(l.clusterNamespace())
	if err != nil {
		return err
	}
	defer net.close()
	if err := l.plugSAN(san, l.nodeNamespace(i), l.Nodes[i].Name); err != nil {
		return err
	}
	if err := l.plugCluster(net, i); err != nil {
		return err
	}
	if err := l.plugListener(i); err != nil {
		return err
	}
	return l.makeFiles(i)
}
