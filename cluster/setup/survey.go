package setup

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"clade/cluster/local/diskformat"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/cluster/resolve"
	"clade/membership"
)

// peerAnswer is what one of Config.Peers has said.
type peerAnswer struct {
	addr      string
	err       error
	key       membership.PublicKey
	cluster   membership.UUID
	applicant *mesh.Applicant // nil: it is a member
}

// Survey asks the machines in Config.Peers, and returns those that are members of a cluster. If it
// returns neither a member nor an error, this machine is to create the cluster.
func (a *Applicant) Survey(ctx context.Context, opt JoinOptions) (members []string, err error) {
	own := &mesh.Applicant{Peers: a.Config.WithDefaults().Peers}
	if err := a.checkBlank(opt); err != nil {
		own.NotBlank = err.Error()
	}
	a.state.Store(own)
	answers := make([]peerAnswer, len(own.Peers))
	var calls sync.WaitGroup
	for i, addr := range own.Peers {
		calls.Go(func() { answers[i] = a.ask(ctx, addr) })
	}
	calls.Wait()
	if members, err = decide(answers, own.Peers, a.keys.Own().Public); err != nil {
		return nil, temporaryError{error: err}
	}
	if len(members) > 0 {
		a.sawCluster = true
		a.state.Store(&mesh.Applicant{Peers: own.Peers, NotBlank: errSawCluster.Error()})
	}
	return members, nil
}

// Preview is Survey for a dry run, and replaces Listen: the machine must not answer, or the others
// could create a cluster that counts on it. waits is why the real command would wait for them.
func (a *Applicant) Preview(ctx context.Context, opt JoinOptions) (members []string, waits string, _ error) {
	_, err := inEmptyDir(a.Dir, true, func(scratch string) (_ *Prepared, err error) {
		a.Dir = scratch
		if a.keys, err = keyring.New(scratch); err != nil {
			return nil, err
		}
		members, err = a.Survey(ctx, opt)
		if err != nil && a.state.Load().NotBlank == "" {
			waits, err = err.Error(), nil
		}
		return nil, err
	})
	return members, waits, err
}

var (
	errSawCluster = errors.New("it has met a member of an existing cluster")
	errNoCreate   = errors.New("--no-create forbids a new cluster; check that the data directories and disks " +
		"are mounted, or omit the flag on all machines to create one")
)

// checkBlank accepts disks that an interrupted attempt of this machine has formatted.
func (a *Applicant) checkBlank(opt JoinOptions) error {
	if a.sawCluster {
		return errSawCluster
	}
	key, err := newNodeKey(a.Dir)
	if err != nil {
		return err
	}
	readOnly := diskformat.Consent{DryRun: true, Listed: true}
	probes, err := diskformat.ProbeAll(opt.Disks, opt.DiskBytes, membership.UUID{}, key, readOnly, nil)
	diskformat.CloseAll(probes)
	if err == nil && opt.NoCreate {
		return errNoCreate
	}
	return err
}

func (a *Applicant) ask(ctx context.Context, addr string) peerAnswer {
	if a.mesh == nil && addr == a.Config.WithDefaults().Advertise { // see Preview
		return peerAnswer{addr: addr, key: a.keys.Own().Public, applicant: a.state.Load()}
	}
	d, err := doorAt(mesh.Caller{Transport: a.Transport, Key: a.keys.Own()}, addr)
	if err != nil {
		return peerAnswer{err: err}
	}
	w, err := d.exchangeProofs(ctx, a.Secret, mesh.Hello{Survey: true})
	return peerAnswer{addr: addr, err: err, key: d.seen, cluster: w.Cluster, applicant: w.Applicant}
}

// describe answers the survey of a machine that knows the join secret.
func (a *Applicant) describe(h *mesh.Hello, w *mesh.Welcome) error {
	if !hmac.Equal(h.Proof, secure.JoinerProof(a.Secret.Hash(), h.From)) {
		return errors.New("that machine has another join secret")
	}
	if w.Applicant = a.state.Load(); w.Applicant == nil {
		return errNoMember
	}
	w.Proof = secure.MemberProof(a.Secret.Hash(), a.keys.Own().Public, h.From)
	return nil
}

// decide returns the result of Survey for the machine with the key self.
func decide(answers []peerAnswer, peers []string, self membership.PublicKey) (members []string, _ error) {
	var cluster membership.UUID
	for _, x := range answers {
		if x.err != nil || x.applicant != nil {
			continue
		}
		if len(members) > 0 && x.cluster != cluster {
			return nil, fmt.Errorf("%s and %s belong to different clusters; correct --peers", members[0], x.addr)
		}
		members, cluster = append(members, x.addr), x.cluster
	}
	if len(members) > 0 {
		return members, nil
	}
	if err := allBlank(answers, peers); err != nil {
		return nil, fmt.Errorf("no peer is a member; if the cluster exists, check that its data directories are "+
			"mounted. A new cluster needs all peers, with blank disks:\n%w", err)
	}
	if answers[0].key != self {
		return nil, fmt.Errorf("the first peer, %s, has yet to create the cluster", peers[0])
	}
	return nil, nil
}

// allBlank returns an error unless no peer can be part of a cluster, or create another one.
func allBlank(answers []peerAnswer, peers []string) error {
	var doubts []error
	for i, x := range answers {
		switch {
		case x.err != nil:
			doubts = append(doubts, x.err)
		case x.err != nil:
		case x.applicant.NotBlank != "":
			doubts = append(doubts, fmt.Errorf("%s: %s", x.addr, x.applicant.NotBlank))
		case !slices.Equal(x.applicant.Peers, peers):
			doubts = append(doubts, fmt.Errorf("%s has --peers %s; give all machines the same list, in the same order",
				x.addr, strings.Join(x.applicant.Peers, ",")))
		case slices.ContainsFunc(answers[:i], func(other peerAnswer) bool { return other.key == x.key }):
			doubts = append(doubts, fmt.Errorf("--peers lists the machine at %s twice", x.addr))
		}
	}
	return errors.Join(doubts...)
}

// OwnPeer returns the only one of some cluster addresses that belongs to this machine.
func OwnPeer(ctx context.Context, peers []string) (string, error) {
	own := slices.DeleteFunc(slices.Clone(peers), func(addr string) bool {
		found, err := resolve.Lookup(ctx, hostOf(addr))
		return err != nil || isForeign(resolve.Plausible(found)...)
	})
	return onlyPeer(own)
}

// onlyPeer fails temporarily if the machine may yet get its address, or a correct answer from DNS.
func onlyPeer(own []string) (string, error) {
	const advice = "name this node's address with --advertise"
	if len(own) == 1 {
		return own[0], nil
	}
	isName := func(addr string) bool { return net.ParseIP(hostOf(addr)) == nil }
	differs := func(addr string) bool { return hostOf(addr) != hostOf(own[0]) }
	if slices.ContainsFunc(own, isName) && slices.ContainsFunc(own, differs) {
		return "", temporaryError{error: refusal.New("check the name server, or "+advice,
			"%s all resolve to this machine", strings.Join(own, ", "))}
	}
	err := refusal.New(advice, "%d of the --peers are this machine", len(own))
	if len(own) == 0 {
		return "", temporaryError{error: err}
	}
	return "", err
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // the configuration has been validated
	return host
}
