package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"clade/cluster/local/datadir"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/tlsauth"
	"clade/membership"
)

// recoverAnswer is the final answer to a machine that has offered its remains.
type recoverAnswer struct {
	Recovered *Recovered `json:"recovered,omitempty"`
	Err       string     `json:"err,omitempty"`
}

// gathering collects the remains of the other machines.
type gathering struct {
	listener net.Listener
	token    string
	claims   *claims
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	came     chan struct{} // capacity 1

	mu   sync.Mutex
	list []*offer
}

// offer is the remains of one machine, and its connection.
type offer struct {
	*remains
	conn *recoverConn
}

// Gather lets other machines offer their remains at this machine's cluster address, until Close.
func (r *Recovery) Gather(ctx context.Context, token string) error {
	l, err := r.machines[0].cfg.ListenTo(r.opt.Transport)
	if err != nil {
		if errors.As(err, new(*refusal.Error)) {
			return err
		}
		return refusal.New("on a new machine, give its own address: --advertise HOST:PORT", "%v", err)
	}
	cert, err := tlsauth.Throwaway()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	g := &gathering{listener: l, token: token, claims: r.newClaims(), cancel: cancel, came: make(chan struct{}, 1)}
	r.others = g
	g.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			g.wg.Go(func() {
				conn, err := acceptRecover(ctx, c, cert, token)
				if errors.Is(err, errRival) {
					g.claims.answer(conn)
				}
				if err != nil {
					return // the other side gets an error, or has hung up
				}
				m := &remains{}
				stop := context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() }) // the other side may have frozen
				err = conn.receive(m)
				if stop(); err != nil || m.Name == "" {
					_ = conn.Close()
					return
				}
				g.add(&offer{m, conn})
			})
		}
	})
	return nil
}

// add adds an offer. It replaces an earlier one of the same machine. Two machines may have the same name: disks of one node are in both now.
func (g *gathering) add(o *offer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.ContainsFunc(g.list, func(x *offer) bool { return x.Name == o.Name && x.Public != o.Public && x.conn.waits() }) {
		_ = o.conn.send(recoverAnswer{Err: fmt.Sprintf("another machine is also called %s: give this one another name with --node", o.Name)})
		_ = o.conn.Close()
		return
	}
	g.list = slices.DeleteFunc(g.list, func(x *offer) bool {
		same := x.Key == o.Key || x.Name == o.Name
		if same {
			_ = x.conn.Close()
		}
		return same
	})
	g.list = append(g.list, o)
	select {
	case g.came <- struct{}{}:
	default:
	}
}

// Await waits until another machine has made an offer, but not longer than most, and plans anew. It reports whether one has.
func (r *Recovery) Await(ctx context.Context, most time.Duration) (bool, error) {
	select {
	case <-r.others.came:
	case <-time.After(most):
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
	if r.founded {
		return true, nil
	}
	r.others.mu.Lock()
	defer r.others.mu.Unlock()
	r.machines = r.machines[:1]
	for _, o := range r.others.list {
		if o.Name == r.machines[0].Name {
			_ = o.conn.send(recoverAnswer{Err: fmt.Sprintf("the machine that recovers the cluster is also called %s: give this one another name with --node", o.Name)})
			continue
		}
		r.machines = append(r.machines, o.remains)
	}
	slices.SortFunc(r.machines[1:], func(a, b *remains) int { return cmp.Compare(a.Name, b.Name) })
	return true, r.plan()
}

// Tell sends the other machines what they need to be nodes of the new cluster, and waits for their confirmations. It returns the names of those that
// did not confirm: a machine may have lost power. They can offer again as long as this one listens.
func (r *Recovery) Tell() (left []string, err error) {
	if r.others != nil {
		r.others.mu.Lock()
		defer r.others.mu.Unlock()
		for _, o := range r.others.list {
			i := slices.IndexFunc(r.pending.All, func(x Recovered) bool { return x.is(o.remains) })
			if i < 0 {
				_ = o.conn.send(recoverAnswer{Err: fmt.Sprintf("the cluster was recovered without %s: join it as a new node, then attach the disks there", o.Name)})
			} else if o.tell(&r.pending.All[i]) == nil {
				r.pending.All = slices.Delete(r.pending.All, i, i+1)
			}
		}
		r.others.list = nil
	}
	for _, x := range r.pending.All {
		left = append(left, x.Identity.Name)
	}
	if len(left) == 0 {
		err = r.forget()
	}
	return left, err
}

// is reports whether this is meant for a machine. Another one may have the same name, but the new cluster knows each by its key.
func (x *Recovered) is(m *remains) bool {
	return x.Identity.Name == m.Name && slices.Contains(x.Keys, membership.KeyOf{Node: x.Identity.Node, Public: m.Public})
}

// pendingRecovery is stored until all machines that take part are nodes of the new cluster.
type pendingRecovery struct {
	Cluster membership.UUID `json:"cluster"`
	All     []Recovered     `json:"all"` // the others
}

const pendingFileName = "recover.json"

// begun reports whether this directory has already founded the cluster, while other machines may not know it yet. The list of those may be of old: a
// machine whose confirmation was lost has served since. If it votes, its directory may be what is lost now, and must not begin again with an empty log.
func (r *Recovery) begun() bool {
	err := datadir.ReadJSON(filepath.Join(r.opt.Dir, pendingFileName), &r.pending)
	if err != nil || r.pending.Cluster != datadir.LoadFounded(r.opt.Dir).Cluster {
		return false
	}
	p, err := planRecovery(r.machines, false)
	if err != nil || !p.lives {
		return false
	}
	r.pending.All = slices.DeleteFunc(r.pending.All, func(x Recovered) bool {
		n := p.state.Node(x.Identity.Node)
		return n == nil || n.Term > 0
	})
	return len(r.pending.All) > 0
}

// Left returns the machines that an interrupted recovery has yet to inform.
func (r *Recovery) Left() (names []string) {
	if r.Plan == nil {
		for _, x := range r.pending.All {
			names = append(names, x.Identity.Name)
		}
	}
	return names
}

func (r *Recovery) forget() error {
	err := os.Remove(filepath.Join(r.opt.Dir, pendingFileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// recoverAckTime is how long a machine may take to write its directory and update its disks.
const recoverAckTime = 5 * time.Minute

func (o *offer) tell(x *Recovered) error {
	if err := o.conn.SetDeadline(time.Now().Add(recoverAckTime)); err != nil {
		return err
	}
	if err := o.conn.send(recoverAnswer{Recovered: x}); err != nil {
		return err
	}
	var done recoverAnswer
	if err := o.conn.receive(&done); err != nil {
		return err
	}
	if done.Err != "" {
		return errors.New(done.Err)
	}
	return nil
}

func (g *gathering) close() {
	g.cancel()
	_ = g.listener.Close() // no further offers
	g.mu.Lock()
	for _, o := range g.list {
		_ = o.conn.Close() // they are informed, or will ask again
	}
	g.mu.Unlock()
	g.wg.Wait()
}

// Offer sends this machine's remains to the one at addr, and becomes a node of the cluster that is founded there. It is repeated until that machine
// listens; said is called with what it waits for.
func (r *Recovery) Offer(ctx context.Context, addr, token string, said func(string)) (*datadir.Identity, error) {
	if err := r.machines[0].saveKey(r.opt.Dir); err != nil { // the cluster will know this machine by this key, whatever happens here
		return nil, err
	}
	for last := ""; ; {
		x, conn, err := r.offer(ctx, addr, token, said)
		if err == nil {
			if !taken(r.opt.Dir, x) { // otherwise leave it as it is: the node may have voted since
				err = r.settle(x, nil)
			}
			ack := recoverAnswer{}
			if err != nil {
				ack.Err = err.Error()
			}
			err = errors.Join(err, conn.send(ack), conn.Close())
			return &x.Identity.Identity, err
		}
		var refused *refusal.Error
		if errors.As(err, &refused) || errors.Is(err, errToken) || ctx.Err() != nil {
			return nil, err
		}
		if text := err.Error(); text != last {
			last = text
			said(fmt.Sprintf("Waiting for clade recover at %s (%v)", addr, err))
		}
		if !poll.Sleep(ctx, time.Second) {
			return nil, ctx.Err()
		}
	}
}

func (r *Recovery) offer(ctx context.Context, addr, token string, said func(string)) (*Recovered, *recoverConn, error) {
	conn, err := dialRecover(ctx, r.opt.Transport, addr, token)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	var answer recoverAnswer
	if err = conn.send(r.machines[0]); err == nil {
		said("The machine at " + addr + " has received this machine's inventory. " +
			"It recovers the cluster when all machines have answered.")
		err = conn.receive(&answer)
	}
	if err == nil && answer.Err != "" {
		err = refusal.New("", "%s", answer.Err)
	}
	if err == nil && answer.Recovered == nil {
		err = errors.New("an answer without a cluster")
	}
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return answer.Recovered, conn, nil
}

// taken reports whether a directory already has the log of an identity: then a machine that is informed twice has nothing to do.
func taken(dir string, x *Recovered) bool {
	return datadir.LoadFounded(dir).Log == x.Identity.Log
}
