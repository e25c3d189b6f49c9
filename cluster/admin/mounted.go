package admin

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"clade/cluster/core/wire"
	"clade/cluster/local/datadir"
	"clade/cluster/poll"
	"clade/cluster/setup"
	"clade/cluster/token"
	"clade/membership"
)

// Files are checked more often while the node starts, because clients may wait for their token.
const mountedFirst, mountedEvery = 100 * time.Millisecond, 2 * time.Second

// mounted installs the credentials of daemon.Options.Mounted.
type mounted struct {
	s      *Server
	used   atomic.Pointer[membership.MountedTokenUsed]
	warned map[string]string // the last error of each action
}

// presented is told each valid token that a client sends.
func (m *mounted) presented(t *membership.Token) {
	if t.Name == membership.MountedToken {
		m.used.Store(&membership.MountedTokenUsed{Hash: membership.Hash(t.Hash)})
	}
}

func (m *mounted) watch(ctx context.Context) {
	files := m.s.node.Options().Mounted
	if files.JoinSecret == "" && files.AdminToken == "" && alertsDir() == "" {
		return
	}
	ctx = context.WithValue(ctx, callerKey{}, caller{name: "a mounted file"})
	for pause := mountedFirst; poll.Sleep(ctx, pause); {
		if m.s.node.Ready(ctx) != nil {
			continue
		}
		pause = mountedEvery
		m.follow(ctx, "install the join secret", files.JoinSecret, setup.MountJoinSecret)
		m.follow(ctx, "install the admin token", files.AdminToken, func(text string) (membership.Mount, error) {
			hash := membership.Hash(token.Hash(text))
			return &membership.MountToken{Hash: hash, NowMs: time.Now().UnixMilli()}, token.Check(text)
		})
		if dir := alertsDir(); dir != "" {
			m.report(ctx, "install the alert targets", dir, m.installAlerts(ctx, dir))
		}
		if used := m.used.Load(); used != nil {
			_ = m.propose(ctx, "token revoke "+membership.PreviousToken, used) // the next turn repeats it
		}
	}
}

// follow installs the value in a file, and reports each new error.
func (m *mounted) follow(ctx context.Context, action, path string, parse func(string) (membership.Mount, error)) {
	if path == "" {
		return
	}
	var command membership.Mount
	text, err := datadir.ReadSecret(path)
	if err == nil {
		command, err = parse(text)
	}
	if err == nil {
		err = m.propose(ctx, action, command)
	}
	m.report(ctx, action, path, err)
}

// report keeps a notice while an action fails.
func (m *mounted) report(ctx context.Context, action, path string, err error) {
	key := strings.ReplaceAll(action, " ", "-")
	if err == nil || ctx.Err() != nil {
		delete(m.warned, action)
		m.s.node.SetNotice(key, "", "")
	} else if m.warned[action] != err.Error() {
		m.warned[action] = err.Error()
		m.s.log.Warn("cannot install a mounted secret", "action", action, "file", path, "err", err)
		m.s.node.SetNotice(key, fmt.Sprintf("cannot %s: %v", action, err), "check "+path+"; the node keeps reading it")
	}
}

// propose commits a command if it is due.
func (m *mounted) propose(ctx context.Context, action string, command membership.Mount) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	have, err := m.s.node.Credentials(ctx)
	if err != nil {
		return err
	}
	if due, err := command.Due(&have); !due {
		return err
	}
	if _, err = outcome(m.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: command})); err == nil {
		m.s.audit(ctx, 0, action, nil)
	}
	return err
}
