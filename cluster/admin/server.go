package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/daemon"
	"clade/cluster/daemon/background"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/resolve"
)

// Options says where a node's admin API is.
type Options struct {
	Dir    string        // the node's data directory
	Config config.Config // as the node has it
	Log    *slog.Logger  // nil: none
	Faults bool          // the unix socket lets disks fail, for labs
	Page   net.Listener  // replaces Config.Admin.Page; nil: it does not
}

// Server is a node's admin API.
type Server struct {
	opt       Options
	node      *daemon.Runtime
	log       *slog.Logger
	entrances []*entrance
	cert      *certificate // of admin.https; nil: there is none
	loads     loads
	known     knownTokens
	mounted   mounted
	work      *background.Work
	resources []rest.Route
	groups    service.Groups
	agents    *backupAgents
	stop      context.CancelFunc
	wg        sync.WaitGroup
}

// Serve returns what daemon.Options.Admin takes: it opens the admin API of a node that is starting, and serves it until the node ends.
func Serve(opt Options) func(*daemon.Runtime) (io.Closer, error) {
	log := cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	return background.With(log, func(r *daemon.Runtime, work *background.Work) (io.Closer, error) {
		ctx, cancel := context.WithCancel(context.Background())
		s := &Server{opt: opt, node: r, work: work, log: log, stop: cancel}
		s.mounted = mounted{s: s, warned: map[string]string{}}
		manager := service.New(backend{s})
		manager.EnableReplication(work.Replicator, s.audit)
		manager.Events = s.listEvents
		manager.Alerts.Notifier = r.Notifier()
		manager.Invitations = invitations{backend{s}}
		s.agents = &backupAgents{backend: backend{s}, polls: map[string]agentPoll{}}
		manager.Backups.Agents = s.agents
		s.resources, s.groups = rest.Routes(manager), service.NewGroups(manager)
		if err := s.open(); err != nil {
			return nil, errors.Join(err, s.Close())
		}
		for _, e := range s.entrances {
			s.wg.Go(func() {
				if err := e.http.Serve(e.listener); err != nil && !errors.Is(err, http.ErrServerClosed) {
					s.log.Error("an address of the admin API is closed", "setting", e.setting, "err", err)
				}
			})
		}
		s.wg.Go(func() { s.watchLoad(ctx) })
		s.wg.Go(func() { s.agents.watch(ctx) })
		s.wg.Go(func() { s.mounted.watch(ctx) })
		return s, nil
	})
}

// open opens all addresses: those that somebody has chosen before the page's, which takes any that is free.
func (s *Server) open() error {
	if err := check(&s.opt.Config.Admin); err != nil {
		return err
	}
	l, err := listenSocket(config.SocketPath(s.opt.Dir, s.opt.Config))
	if err != nil {
		return err
	}
	s.add(&entrance{setting: settingSocket, listener: l, local: true})
	c := &s.opt.Config.Admin
	for _, x := range []struct{ setting, at string }{{settingTCP, c.TCP}, {settingMetrics, c.Metrics}, {settingHTTPS, c.HTTPS}} {
		if x.at == "" {
			continue
		}
		l, err := resolve.Listen(x.at, resolve.ForAdmin)
		if err != nil {
			return config.ListenError(x.setting, x.at, err)
		}
		l = netutil.LimitListener(l, openMax)
		if x.setting == settingHTTPS {
			if s.cert, err = s.newCertificate(); err != nil {
				return errors.Join(err, l.Close())
			}
			l = tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: s.cert.get, NextProtos: []string{"http/1.1"}})
		}
		s.add(&entrance{setting: x.setting, listener: l})
	}
	if l, err = s.listenPage(); l != nil {
		s.node.SetPage("http://" + l.Addr().String())
		s.add(&entrance{setting: settingPage, listener: netutil.LimitListener(l, openMax)})
	}
	return err
}

// check refuses what would be less safe than somebody thinks.
func check(c *config.Admin) error {
	if host, _, err := net.SplitHostPort(c.Page); err == nil && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return &refusal.Error{What: fmt.Sprintf("admin.page is %s, which other machines can reach, "+
			"and the web UI has no authentication there", c.Page),
			Next: "give that address to admin.https in config.toml, which asks for a token"}
	}
	if (c.Cert == "") != (c.Key == "") {
		return &refusal.Error{What: "admin.cert and admin.key must be set together",
			Next: "name both files in config.toml, or neither"}
	}
	return nil
}

// add prepares an entrance whose listener is open.
func (s *Server) add(e *entrance) {
	e.http = &http.Server{Handler: s.handler(e), ReadHeaderTimeout: requestMax, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10, ConnContext: withConn,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug)}
	s.entrances = append(s.entrances, e)
}

// Close closes all addresses, and the connections of requests that are under way.
func (s *Server) Close() error {
	s.stop()
	for _, e := range s.entrances {
		_ = e.http.Close()     // what is under way is cut off
		_ = e.listener.Close() // closed already when it was served
	}
	s.wg.Wait()
	return nil
}
