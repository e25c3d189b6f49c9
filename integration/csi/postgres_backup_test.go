package csi

import (
	"testing"

	"clade/cluster/api"
	"clade/integration/lab"
	"clade/integration/wait"
)

// TestPostgreSQLFromBackups backs up a busy database while nodes die, kills the whole cluster, and
// restores the database in a new one from only the repository and its key: make postgres.
func TestPostgreSQLFromBackups(t *testing.T) {
	if *postgresSets == 0 {
		t.Skip("takes minutes: make postgres")
	}
	dir := t.TempDir()
	add := []string{"backup", "repository", "add", "nas", dir + "/nas", "--key-file", dir + "/key"}
	prod := newSite(t)
	d := newDatabase(prod)
	must(t, prod.lab.StartBackupAgents())
	prod.clade(append(add, "--mbps", "2")...)
	var committed int
	for i := range *postgresSets {
		d.separateOwners(prod)
		committed = d.progresses()
		backUpWhileANodeDies(prod, d, i)
	}
	for _, n := range prod.lab.Nodes {
		must(t, prod.lab.Do(lab.FaultKillAll, n.Name))
		defer func() { must(t, prod.lab.Do(lab.FaultRestart, n.Name)) }() // so that the server can stop
	}
	fresh := newSiteWith(t, lab.Spec{Shelf: 9})
	fresh.clade(add...)
	t.Log(fresh.clade("backup", "restore", "--all", "--yes"))
	must(t, d.on(fresh, fresh.host("h2"), "db-data", "db-log").check(committed))
	t.Logf("the restored database is consistent, with at least %d transactions", committed)
}

// backUpWhileANodeDies kills, in turn, the agent's node and the owner of each volume.
func backUpWhileANodeDies(s *site, d *database, round int) {
	var x api.BackupSeries
	await := func(what string, done func() bool) {
		wait.Until(s.t, what, func() bool {
			x = s.status(d.data.id).Backups[0]
			return done()
		})
	}
	victims := []string{"", s.status(d.data.id).OwnerName, s.status(d.log.id).OwnerName}
	s.clade("backup", "create", "--group", "db", "--no-wait")
	await("the backup begins", func() bool { return x.Running != nil || x.Backups > round })
	victims[0] = victims[1]
	running := x.Running != nil
	if running {
		victims[0] = x.Running.Node
	}
	victim := victims[round%len(victims)]
	must(s.t, s.lab.Do(lab.FaultKillAll, victim))
	d.progresses()
	must(s.t, s.lab.Do(lab.FaultRestart, victim))
	s.healthy()
	await("the backup ends", func() bool { return x.Request.Ended })
	if x.Request.Error != "" || x.Full != (round == 0) {
		s.t.Fatalf("after the death of %s: %+v, %+v", victim, x, x.Request)
	}
	s.t.Logf("backup %d has read %d KiB; %s died (during the run: %v)", round, x.ReadBytes>>10, victim, running)
}
