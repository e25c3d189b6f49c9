package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/initiator/drivers"
	"clade/aoe/link"
	"clade/cluster/poll"
	"clade/integration/lab"
)

// The volume is e4.3: OpenBSD's driver knows no other.
const (
	shelf = 4
	slot  = 3
)

// Config says who uses the lab. The zero value of each field but Kinds is the default.
type Config struct {
	Spec  lab.Spec // name, directory, program
	Kinds []drivers.Kind
	MTUs  []int    // a lab for each; default 1500 and 9000
	Only  []string // faults, by name; default all
	Seed  uint64
	Tell  func(string) // called with each step
}

// Stall is how long a host stood still at a fault.
type Stall struct {
	Fault     string `json:"fault"`
	LongestMs int64  `json:"longest_ms"`
}

// Client is what became of one host at one MTU.
type Client struct {
	Client   string  `json:"client"`
	Title    string  `json:"title"`
	Source   string  `json:"source"`
	MTU      int     `json:"mtu"`     // of the SAN
	OwnMTU   int     `json:"own_mtu"` // of the host
	Seen     bool    `json:"seen"`    // its users see the volume
	SeenMs   int64   `json:"seen_ms"` // since the driver was started
	Requests int     `json:"requests"`
	Failed   int     `json:"failed"` // of these, with an error
	Wrong    int     `json:"wrong"`  // sectors that were not as they must be, read by the host or on the volume in the end
	Stalls   []Stall `json:"stalls"`
	Note     string  `json:"note,omitempty"` // what the driver gets wrong with every target
}

// OK reports whether the host could work with the volume all the time.
func (c *Client) OK() bool { return c.Seen && c.Failed == 0 && c.Wrong == 0 && c.Requests > 0 }

const (
	seenMax = 3 * time.Minute
	calmMax = 100 * time.Second // illumos sends a lost frame again after 24 s, OpenBSD after 10
	calmNs  = int64(300 * time.Millisecond)
	stepMax = 4 * time.Minute
	warmUp  = 3 * time.Second
)

// Run makes a lab for each MTU and returns what became of each client in it. An error means that the run could not be done, or not to its end.
func Run(ctx context.Context, cfg Config) ([]Client, error) {
	if len(cfg.MTUs) == 0 {
		cfg.MTUs = []int{1500, 9000}
	}
	if cfg.Tell == nil {
		cfg.Tell = func(string) {}
	}
	var out []Client
	for _, mtu := range cfg.MTUs {
		list, err := runAt(ctx, cfg, mtu)
		out = append(out, list...)
		if err != nil {
			return out, err
		}
	}
	return out, nil
}

// run is one lab with its hosts.
type run struct {
	cfg     *Config
	mtu     int
	lab     *lab.Lab
	fleet   *fleet
	admin   *initiator.Client
	clients []Client
}

func runAt(ctx context.Context, cfg Config, mtu int) (out []Client, err error) {
	s := cfg.Spec
	s.Nodes, s.Layout, s.Shelf, s.Slots, s.SizeBytes, s.MTU, s.SANPaths, s.Held = 3, "2+1", shelf, slot, 32<<20, mtu, 2, true
	r := &run{cfg: &cfg, mtu: mtu}
	r.say("a lab is made")
	if r.lab, err = lab.Up(ctx, s, nil); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.lab.Down()) }()
	host, err := r.lab.OpenHost()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, host.Close()) }()
	if r.admin, err = host.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: shelf, Slot: slot}); err != nil {
		return nil, err
	}
	ports, err := r.lab.OpenPorts()
	defer func() {
		for _, p := range ports {
			err = errors.Join(err, p.Close())
		}
	}()
	if err != nil {
		return nil, err
	}
	return r.play(ctx, ports)
}

func (r *run) say(format string, args ...any) {
	r.cfg.Tell(fmt.Sprintf("MTU %d: ", r.mtu) + fmt.Sprintf(format, args...))
}

// play has the hosts use the volume through all faults, and looks at every byte in the end.
func (r *run) play(ctx context.Context, ports []link.Port) (out []Client, err error) {
	if r.fleet, err = newFleet(ports, r.cfg.Kinds, r.mtu, r.cfg.Seed); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.fleet.close()) }()
	for _, k := range r.cfg.Kinds {
		own := r.mtu
		if k.MTUMax > 0 {
			own = min(own, k.MTUMax)
		}
		r.clients = append(r.clients, Client{Client: k.Name, Title: k.Title, Source: k.Source, MTU: r.mtu, OwnMTU: own, Stalls: []Stall{}, Note: k.Note})
	}
	r.say("the clients look for the volume")
	r.await(ctx, seenMax, func(m *drivers.Machine) bool { ok, _ := m.Seen(); return ok })
	poll.Sleep(ctx, warmUp)
	for _, f := range r.faults() {
		if len(r.cfg.Only) > 0 && !slices.Contains(r.cfg.Only, f.name) {
			continue
		}
		r.say("%s", f.name)
		if err := r.step(ctx, f); err != nil {
			return r.clients, fmt.Errorf("clients: %s: %w", f.name, err)
		}
	}
	return r.clients, r.settle(ctx)
}

// fault is something that Clade promises to hide from hosts.
type fault struct {
	name       string
	hurt, mend func(ctx context.Context, owner string) error
}

func (r *run) faults() []fault {
	l := r.lab
	do := func(f lab.Fault) func(context.Context, string) error {
		return func(_ context.Context, node string) error { return l.Do(f, node) }
	}
	all := func(ctx context.Context, f func(aoe.MAC) initiator.MaskDirective) error {
		list := []initiator.MaskDirective{f(r.admin.MAC())}
		for _, mac := range r.fleet.macs() {
			list = append(list, f(mac))
		}
		_, err := r.admin.Mask(ctx, list...)
		return err
	}
	return []fault{
		{"kill -9 of the owner", do(lab.FaultKill), do(lab.FaultRestart)},
		{"the owner's host dies", do(lab.FaultKillAll), do(lab.FaultRestart)},
		{"drain of the owner", func(ctx context.Context, node string) error { return l.Drain(ctx, node, false) },
			func(ctx context.Context, node string) error { return l.Drain(ctx, node, true) }},
		{"1 % of all frames are lost", func(ctx context.Context, _ string) error {
			err := l.Lose(0.01)
			poll.Sleep(ctx, 2*time.Second)
			return err
		},
			func(context.Context, string) error { return l.Do(lab.FaultHeal, lab.AllNodes) }},
		{"one of the owner's two paths is cut", func(_ context.Context, node string) error { return l.CutSANPath(node, 0) }, do(lab.FaultHeal)},
		{"kill -9 of the owner, with a mask", func(ctx context.Context, node string) error {
			if err := all(ctx, func(m aoe.MAC) initiator.MaskDirective { return initiator.MaskDirective{MAC: m} }); err != nil {
				return err
			}
			return l.Do(lab.FaultKill, node)
		}, func(ctx context.Context, node string) error {
			return errors.Join(l.Do(lab.FaultRestart, node),
				all(ctx, func(m aoe.MAC) initiator.MaskDirective { return initiator.MaskDirective{MAC: m, Delete: true} }))
		}},
		{"kill -9 of the owner, with a reservation", func(ctx context.Context, node string) error {
			if _, err := r.admin.Reserve(ctx, initiator.ReserveForceSet, append(r.fleet.macs(), r.admin.MAC())...); err != nil {
				return err
			}
			return l.Do(lab.FaultKill, node)
		}, func(ctx context.Context, node string) error {
			_, err := r.admin.Reserve(ctx, initiator.ReserveForceSet)
			return errors.Join(l.Do(lab.FaultRestart, node), err)
		}},
	}
}

// step lets one fault happen, waits until all hosts work again, and mends it.
func (r *run) step(ctx context.Context, f fault) error {
	ctx, cancel := context.WithTimeout(ctx, calmMax+2*stepMax)
	defer cancel()
	owner, err := lab.OwnerOf(ctx, r.lab, slot)
	if err != nil {
		return err
	}
	r.fleet.each(func(_ int, m *drivers.Machine) { m.Reset() })
	if err := f.hurt(ctx, owner); err != nil {
		return err
	}
	poll.Sleep(ctx, time.Second)
	r.await(ctx, calmMax, func(m *drivers.Machine) bool { return m.Waiting() < calmNs })
	r.fleet.each(func(i int, m *drivers.Machine) {
		r.clients[i].Stalls = append(r.clients[i].Stalls, Stall{f.name, m.Longest() / int64(time.Millisecond)})
		if m.Count().Requests == 0 {
			r.clients[i].Stalls = []Stall{}
		}
	})
	if err := f.mend(ctx, owner); err != nil {
		return err
	}
	return lab.AwaitHealthy(ctx, r.lab)
}

// settle ends the load, and compares what is on the volume with what each program was told.
func (r *run) settle(ctx context.Context) error {
	r.say("every byte is compared")
	r.fleet.each(func(_ int, m *drivers.Machine) { m.Stop() })
	r.await(ctx, calmMax, (*drivers.Machine).Idle)
	var errs []error
	r.fleet.each(func(i int, m *drivers.Machine) {
		data := make([]byte, drivers.MachineSectors*aoe.SectorBytes)
		if err := r.admin.ReadAt(ctx, data, int64(m.First())*aoe.SectorBytes); err != nil {
			errs = append(errs, err)
			return
		}
		c, n := &r.clients[i], m.Count()
		seen, after := m.Seen()
		c.Seen, c.SeenMs = seen, after/int64(time.Millisecond)
		c.Requests, c.Failed, c.Wrong = n.Requests, n.Failed, n.Wrong+m.Compare(data)
		if seen && !m.Idle() {
			c.Failed++ // what hangs is no better than what fails
		}
	})
	return errors.Join(errs...)
}

// await waits until something holds for all hosts, or a time is over: what does not hold then is in the result.
func (r *run) await(ctx context.Context, limit time.Duration, ok func(*drivers.Machine) bool) {
	for end := time.Now().Add(limit); time.Now().Before(end) && ctx.Err() == nil && !r.fleet.all(ok); {
		poll.Sleep(ctx, 20*time.Millisecond)
	}
}

// Faults returns the names of all faults in a result, in order.
func Faults(list []Client) (names []string) {
	for _, c := range list {
		for _, s := range c.Stalls {
			if !slices.Contains(names, s.Fault) {
				names = append(names, s.Fault)
			}
		}
	}
	return names
}
