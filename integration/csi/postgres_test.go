package csi

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/integration/wait"
)

var postgresSets = flag.Int("csi.postgres", 0, "restore PostgreSQL from this many group snapshots")

// database is PostgreSQL on two mounted volumes. It has no TCP port.
type database struct {
	host      *host
	data, log *volume
	tools     string
}

// command returns a script that runs one of PostgreSQL's programs, which refuse to run as root.
func (d *database) command(line string) string {
	return fmt.Sprintf("cd /; exec setpriv --reuid nobody --regid nogroup --clear-groups "+
		"env PGDATA=%s/pg PGHOST=%[1]s PGDATABASE=postgres %s/%s", d.data.target(d.host), d.tools, line)
}

func (d *database) run(line string) string { d.host.t.Helper(); return d.host.sh(d.command(line)) }

func (d *database) mount() {
	d.data.bring(d.host)
	d.log.bring(d.host)
	d.host.sh(fmt.Sprintf("chmod a+x %s %s %s; chown nobody %s %s", d.data.dir, d.host.dir,
		filepath.Dir(d.data.target(d.host)), d.data.target(d.host), d.log.target(d.host)))
}

// start runs crash recovery, and returns the server's log if that fails.
func (d *database) start() error {
	data := d.data.target(d.host)
	d.host.sh(fmt.Sprintf("cd %s; ln -sfn %s/wal pg/pg_wal; rm -f pg/postmaster.pid .s.PGSQL.* server.log",
		data, d.log.target(d.host)))
	if _, err := d.host.try(d.command("pg_ctl start -s -t 240 -l " + data + "/server.log")); err != nil {
		return fmt.Errorf("the server does not start: %w\n%s", err, d.host.sh("tail -n 5 "+data+"/server.log"))
	}
	return nil
}

// stop ends the server if it runs.
func (d *database) stop() { _, _ = d.host.try(d.command("pg_ctl stop -s -m immediate")) }

// transactions returns how many transactions pgbench has committed.
func (d *database) transactions() int {
	n, err := strconv.Atoi(d.run(`psql -Atc "SELECT count(*) FROM pgbench_history"`))
	must(d.host.t, err)
	return n
}

// Each of pgbench's transactions adds the same amount to four tables.
const balanced = `SELECT count(DISTINCT total) = 1 FROM (
	SELECT sum(abalance) FROM pgbench_accounts UNION ALL SELECT sum(tbalance) FROM pgbench_tellers UNION ALL
	SELECT sum(bbalance) FROM pgbench_branches UNION ALL SELECT sum(delta) FROM pgbench_history) AS sums (total)`

// check starts a restored database, which must be intact and have the committed transactions.
func (d *database) check(committed int) error {
	d.mount()
	defer func() {
		d.stop()
		for _, v := range []*volume{d.data, d.log} {
			// The server's processes may outlast pg_ctl for a moment.
			wait.Until(v.t, v.name+" is unmounted", func() bool { return v.unpublish(d.host) == nil })
			v.take(d.host)
		}
	}()
	if err := d.start(); err != nil {
		return err
	}
	if out, err := d.host.try(d.command("pg_amcheck --install-missing --heapallindexed")); err != nil {
		return fmt.Errorf("pg_amcheck: %w\n%s", err, out)
	}
	if out, err := d.host.try(d.command(`psql -Atc "` + balanced + `"`)); err != nil || out != "t" {
		return fmt.Errorf("the balances differ: %s", out)
	}
	if n := d.transactions(); n < committed {
		return fmt.Errorf("it has %d transactions, and %d were committed before the snapshot", n, committed)
	}
	return nil
}

// on returns the database on two volumes that exist.
func (d *database) on(s *site, h *host, data, log string) *database {
	existing := func(name string) *volume {
		v := s.volume(name, "ext4", oneNode)
		v.id = decoded[report.VolumeStatus](s, "volume", "show", name).Serial
		return v
	}
	return &database{h, existing(data), existing(log), d.tools}
}

func decoded[T any](s *site, command ...string) (out T) {
	s.t.Helper()
	must(s.t, json.Unmarshal([]byte(s.clade(append(command, "--json")...)), &out))
	return out
}

// newDatabase creates the group db, and keeps pgbench writing to it. Frequent checkpoints and a
// small cache make the tables depend on the newest part of the log.
func newDatabase(s *site) *database {
	tools, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(tools) == 0 {
		need.Missing(s.t, "PostgreSQL: apt-get install postgresql")
	}
	s.clade("volume", "create", "db-data", "--size", "256MiB", "--thin", "--access", "nobody")
	s.clade("volume", "create", "db-log", "--size", "256MiB", "--thin", "--access", "nobody")
	s.clade("group", "create", "db", "db-data", "db-log")
	d := (&database{tools: tools[0]}).on(s, s.host("h1"), "db-data", "db-log")
	d.mount()
	d.run("initdb --data-checksums --no-locale --wal-segsize 1 --waldir " + d.log.target(d.host) + "/wal")
	d.host.sh(fmt.Sprintf(`cd %s; printf '%%s\n' "listen_addresses = ''" "unix_socket_directories = '..'" \
		"shared_buffers = 1MB" "min_wal_size = 2MB" "max_wal_size = 8MB" >> pg/postgresql.conf
		sync pg/postgresql.conf`, d.data.target(d.host)))
	must(s.t, d.start())
	s.t.Cleanup(d.stop)
	d.run("pgbench --initialize --quiet")
	load := exec.Command("sh", "-c", d.command("pgbench --no-vacuum --client 4 --rate 200 --time 86400"))
	must(s.t, load.Start())
	s.t.Cleanup(func() {
		load.Process.Signal(syscall.SIGKILL)
		load.Wait()
	})
	return d
}

// progresses waits until pgbench has committed more transactions, and returns their number.
func (d *database) progresses() (committed int) {
	before := d.transactions()
	wait.Until(d.host.t, "pgbench commits", func() bool {
		committed = d.transactions()
		return committed > before+20
	})
	return committed
}

func otherNode(name string) string {
	if name == "n1" {
		return "n2"
	}
	return "n1"
}

// separateOwners has different nodes serve the tables and the log.
func (d *database) separateOwners(s *site) {
	s.healthy()
	if owner := s.status(d.data.id).OwnerName; owner == s.status(d.log.id).OwnerName {
		s.clade("handoff", "db-log", otherNode(owner))
	}
}

// TestPostgreSQL restores a busy database whose log is on a second volume: make postgres.
func TestPostgreSQL(t *testing.T) {
	if *postgresSets == 0 {
		t.Skip("takes minutes: make postgres")
	}
	s := newSite(t)
	d := newDatabase(s)
	restoresWhileOwnersDie(s, d)
	separateSnapshotsFail(s, d)
	survivesADisaster(s, d)
}

func restoresWhileOwnersDie(s *site, d *database) {
	random := rand.New(rand.NewPCG(need.Seed(s.t), 0))
	began := time.Now()
	s.clade("group", "snapshot", "db", "timed")
	usual := time.Since(began)
	s.clade("group", "delete-snapshot", "db@timed", "--yes")
	for i := range *postgresSets {
		d.separateOwners(s)
		name, committed := fmt.Sprint("set", i), d.progresses()
		victim := s.status([]*volume{d.data, d.log}[i%2].id).OwnerName
		fault := []lab.Fault{lab.FaultKill, lab.FaultKillAll}[i/2%2]
		asked := s.lab.DataDir(otherNode(victim))
		// The node dies at any point of the command.
		killed, delay := make(chan error), time.Duration(random.Int64N(int64(usual)))
		time.AfterFunc(delay, func() { killed <- s.lab.Do(fault, victim) })
		commands := 0
		wait.Until(s.t, "the group snapshot is taken", func() bool {
			commands++
			out, err := s.lab.Run(within(s.t), 0, []string{"group", "snapshot", "db", name, "--dir", asked})
			return err == nil || strings.Contains(out+err.Error(), "by another group snapshot") // its answer was lost
		})
		must(s.t, <-killed)
		must(s.t, s.lab.Do(lab.FaultRestart, victim))
		s.healthy()
		s.clade("group", "clone", "db@"+name, "check", "--access", "nobody")
		must(s.t, d.on(s, d.host, "check-data", "check-log").check(committed))
		s.t.Logf("%s is consistent: %s of %s after %s, %d commands, at least %d transactions",
			name, fault, victim, delay.Round(time.Millisecond), commands, committed)
		s.clade("group", "delete", "check", "--yes")
		s.clade("volume", "delete", "check-data", "check-log", "--yes")
		s.clade("group", "delete-snapshot", "db@"+name, "--yes")
	}
}

// separateSnapshotsFail shows that the checks notice what groups prevent.
func separateSnapshotsFail(s *site, d *database) {
	s.clade("volume", "clone", "db-log", "apart-log", "--access", "nobody")
	d.progresses()
	d.run("psql -c CHECKPOINT")
	s.clade("volume", "clone", "db-data", "apart-data", "--access", "nobody")
	err := d.on(s, d.host, "apart-data", "apart-log").check(0)
	if err == nil {
		s.t.Error("separate snapshots pass the checks")
	}
	s.t.Logf("from separate snapshots, %v", err)
	s.clade("volume", "delete", "apart-data", "apart-log", "--yes")
}

// survivesADisaster kills all nodes during a transfer, and promotes the group at another site.
func survivesADisaster(prod *site, d *database) {
	dr := newSiteWith(prod.t, lab.Spec{Shelf: 9, Connect: prod.lab.Spec.Name})
	add := regexp.MustCompile(`peer add .*`).FindString(prod.clade("peer", "invite", "--name", "dr"))
	dr.clade(append(strings.Fields(add), "--name", "prod")...)
	prod.clade("replication", "start", "--group", "db", "--to", "dr", "--every", "10s")
	committed := d.progresses()
	prod.clade("replication", "sync", "--group", "db")

	prod.clade("peer", "set", "dr", "--mbps", "0.05") // the changes are small, and must take seconds
	wait.Until(prod.t, "a transfer runs", func() bool {
		link := prod.status(d.data.id).Replication
		return link.Transfer != nil && link.Transfer.DoneBytes > 0
	})
	for _, n := range prod.lab.Nodes {
		must(prod.t, prod.lab.Do(lab.FaultKillAll, n.Name))
		defer func() { must(prod.t, prod.lab.Do(lab.FaultRestart, n.Name)) }() // so that the server can stop
	}
	prod.t.Log(dr.clade("replication", "promote", "--group", "db", "--force", "--yes"))
	must(prod.t, d.on(dr, dr.host("h2"), "db-data", "db-log").check(committed))
	prod.t.Logf("the promoted group is consistent, with at least %d transactions", committed)
}
