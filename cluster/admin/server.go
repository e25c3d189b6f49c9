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
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"clade/cluster/admin/history"
	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/daemon"
	"clade/cluster/daemon/background"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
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
	cert      atomic.Pointer[certificate] // of admin.https; nil: there is none
	history   *history.History
	known     knownTokens
	mounted   mounted
	work      *background.Work
	resources []rest.Route
	manager   *service.Service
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
		s.history = history.New(filepath.Join(opt.Dir, datadir.HistoryFile))
		s.mounted = mounted{s: s, warned: map[string]string{}}
		manager := service.New(backend{s})
		manager.EnableReplication(work.Replicator, s.audit)
		manager.Events = s.listEvents
		manager.Alerts.Notifier, manager.Alerts.Audit = r.Notifier(), s.audit
		manager.Invitations = invitations{backend{s}}
		s.agents = &backupAgents{backend: backend{s}, polls: map[string]agentPoll{}}
		manager.Backups.Agents = s.agents
		s.resources, s.manager = rest.Routes(manager), manager
		s.open(ctx)
		r.AnswerPeers(s.answerPeer)
		s.wg.Go(func() { s.recordHistory(ctx) })
		s.wg.Go(func() { s.fillHistory(ctx) })
		s.wg.Go(func() { s.agents.watch(ctx) })
		s.wg.Go(func() { s.mounted.watch(ctx) })
		return s, nil
	})
}

// open has the node's keeper open all addresses: first the configured ones, and then the web
// UI's, which takes any that is free.
func (s *Server) open(ctx context.Context) {
	keep := func(setting string, listen func() (net.Listener, error)) {
		s.node.Keep(ctx, &s.wg, closed(setting), daemon.Once(func() error {
			l, err := listen()
			if err == nil && l != nil {
				s.serve(ctx, &entrance{setting: setting, local: setting == settingSocket}, l)
			}
			return err
		}))
	}
	c := &s.opt.Config.Admin
	socket := config.SocketPath(s.opt.Dir, s.opt.Config)
	keep(settingSocket, func() (net.Listener, error) { return listenSocket(socket) })
	if c.TCP != "" {
		keep(settingTCP, func() (net.Listener, error) { return listenAt(settingTCP, c.TCP) })
	}
	if c.Metrics != "" {
		keep(settingMetrics, func() (net.Listener, error) { return listenAt(settingMetrics, c.Metrics) })
	}
	if c.HTTPS != "" {
		keep(settingHTTPS, s.listenHTTPS)
		o := daemon.Optional{Key: "certificate", What: "the certificate of admin.https needs replacing", Note: true}
		s.node.Keep(ctx, &s.wg, o, func() error { return s.cert.Load().fault(time.Now()) })
	}
	keep(settingPage, func() (net.Listener, error) {
		l, err := s.listenPage()
		if l != nil {
			s.node.SetPage("http://" + l.Addr().String())
		}
		return l, err
	})
}

func listenAt(setting, address string) (net.Listener, error) {
	l, err := resolve.Listen(address, resolve.ForAdmin)
	if err != nil {
		return nil, config.ListenError(setting, address, err)
	}
	return l, nil
}

// listenHTTPS never replaces a certificate that the operator has named, or may have meant to name.
func (s *Server) listenHTTPS() (net.Listener, error) {
	c := &s.opt.Config
	err := cmp.Or(checkPair(&c.Admin), c.Withheld("admin.cert", c.Admin.Cert), c.Withheld("admin.key", c.Admin.Key))
	if err != nil {
		return nil, err
	}
	cert, err := s.newCertificate()
	if err != nil {
		return nil, err
	}
	s.cert.Store(cert)
	return listenAt(settingHTTPS, c.Admin.HTTPS)
}

// check refuses what would be less safe than somebody thinks.
func check(c *config.Admin) error { return cmp.Or(checkPage(c), checkPair(c)) }

func checkPage(c *config.Admin) error {
	if host, _, err := net.SplitHostPort(c.Page); err == nil && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return &refusal.Error{What: fmt.Sprintf("admin.page is %s, which other machines can reach, "+
			"and the web UI has no authentication there", c.Page),
			Next: "give that address to admin.https in config.toml, which asks for a token"}
	}
	return nil
}

func checkPair(c *config.Admin) error {
	if (c.Cert == "") != (c.Key == "") {
		return &refusal.Error{What: "admin.cert and admin.key must be set together",
			Next: "name both files in config.toml, or neither"}
	}
	return nil
}

// serve answers requests at a listener until ctx ends.
func (s *Server) serve(ctx context.Context, e *entrance, l net.Listener) {
	if !e.local {
		l = netutil.LimitListener(l, openMax)
	}
	if e.setting == settingHTTPS {
		l = tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: s.cert.Load().get,
			NextProtos: []string{"http/1.1"}})
	}
	server := &http.Server{Handler: s.handler(e), ReadHeaderTimeout: requestMax, IdleTimeout: time.Minute,
		MaxHeaderBytes: 16 << 10, ConnContext: withConn, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug)}
	s.wg.Go(func() {
		<-ctx.Done()
		_ = server.Close() // requests in progress are cut off
	})
	s.wg.Go(func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.node.Reporter(closed(e.setting))(refusal.New("restart the node", "%v", err))
		}
	})
}

func closed(setting string) daemon.Optional {
	return daemon.Optional{Key: strings.ReplaceAll(setting, ".", "-") + "-closed", What: setting + " is closed"}
}

// Close closes all addresses, and the connections of requests that are under way.
func (s *Server) Close() error {
	s.stop()
	s.wg.Wait()
	if err := s.history.Close(); err != nil {
		s.log.Warn("the last minute of the history is lost", "err", err)
	}
	return nil
}
