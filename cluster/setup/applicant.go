package setup

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"clade/cluster/local/config"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
)

// Applicant answers at the cluster address of a machine that is not a node yet. Before a member
// lets the machine replace a node, it checks that the node's address leads there. Other
// applicants ask whether it is blank: see Survey.
type Applicant struct {
	Dir       string
	Config    config.Config
	Transport mesh.Transport
	Secret    secure.Secret

	keys       *keyring.Keyring
	mesh       *mesh.Mesh
	state      atomic.Pointer[mesh.Applicant] // nil before the first survey
	sawCluster bool
}

// Listen starts to answer, unless the applicant does so already.
func (a *Applicant) Listen() error {
	if a.mesh != nil {
		return nil
	}
	cfg := a.Config.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	_, err := inEmptyDir(a.Dir, false, func(dir string) (_ *Prepared, err error) {
		a.keys, err = keyring.New(dir)
		return nil, err
	})
	if err != nil {
		return err
	}
	listener, err := cfg.ListenTo(a.Transport)
	if errors.As(err, new(*refusal.Error)) {
		return err
	} else if err != nil { // the machine may yet get its address or name
		return temporaryError{error: err}
	}
	a.mesh = mesh.New(mesh.Options{Listener: listener, Keys: mesh.NewKeys(a.keys.Own(), nil, nil),
		Log: slog.New(slog.DiscardHandler), Join: a.answer})
	a.mesh.Start(nil, nil)
	return nil
}

// Close frees the address for the node.
func (a *Applicant) Close() {
	if a.mesh != nil {
		a.mesh.Close()
	}
}

var errNoMember = errors.New("that machine is not a member yet")

func (a *Applicant) answer(_ context.Context, h *mesh.Hello, w *mesh.Welcome) error {
	if !h.Survey {
		w.Temporary = true
		return errNoMember
	}
	if len(h.Proof) > 0 {
		return a.describe(h, w)
	}
	return nil
}
