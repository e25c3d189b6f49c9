//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// dryRunStories has every command and every route with a dry run. The actions of a story are
// executed in order, so an accepted one changes the cluster for the next.
var dryRunStories = map[string]struct {
	build  func(*testing.T) sites
	stages []stage
}{
	"volumes":     {threeDisks, volumeStages},
	"access":      {threeDisks, accessStages},
	"join":        {threeDisks, joinStages},
	"nvme":        {oneNVMeNode, nvmeStages},
	"restores":    {threeDisks, restoreStages},
	"nodes":       {threeNodes, nodeStages},
	"groups":      {threeDisks, groupStages},
	"replication": {newSites, replicationStages},
	"backups":     {threeDisks, backupStages},
	"trash":       {threeDisks, trashStages},
}

var trashStages = []stage{
	{at: "n1", prepare: running("n1", "volume trash 1h", "volume create db --size 1MiB", "volume create os --size 1MiB",
		"volume protect os"), actions: []action{
		refused("volume delete os --yes --force", "DELETE /v1/volumes/os"),
		refused("volume undelete db", "POST /v1/volumes/db/undelete"),
		refused("volume delete db --yes --purge", ""),
		accepted("volume delete db --yes", "DELETE /v1/volumes/db"),
		refused("volume undelete db --name os", `POST /v1/volumes/db/undelete {"name":"os"}`),
		accepted("volume undelete db", "POST /v1/volumes/db/undelete"),
		accepted("volume delete db --yes", ""),
		accepted("volume delete db --yes --purge", ""),
	}},
}

var volumeStages = []stage{
	{at: "n1", prepare: running("n1", "migration pause", "volume create db --size 4MiB --layout 2+1 --domain disk",
		"snapshot create db a", "snapshot create db b", "snapshot create db c", "snapshot export db@c",
		"volume clone db@a copy"), actions: []action{
		refused("volume create db --size 4MiB", ""),
		refused("volume create large --size 1TiB", ""),
		accepted("volume create small --size 1MiB", ""),
		refused("volume grow small --size 1TiB", ""),
		accepted("volume grow small --size +1MiB", ""),
		accepted("volume delete small --yes", ""),
		refused("volume delete db --yes", "DELETE /v1/volumes/db"), // it has a clone
		refused("snapshot delete db@a --yes", "DELETE /v1/volumes/db/snapshots/a"),
		refused("snapshot delete db@c --yes", "DELETE /v1/volumes/db/snapshots/c"),
		accepted("snapshot rollback db@b --yes", "POST /v1/volumes/db/snapshots/b/rollback"),
		accepted("snapshot delete db@b --yes", "DELETE /v1/volumes/db/snapshots/b"),
		refused("snapshot rollback db@b --yes", "POST /v1/volumes/db/snapshots/b/rollback"),
		refused("snapshot unexport db@a", ""),
		refused("", "DELETE /v1/volumes/db/snapshots/none/export"),
		accepted("snapshot unexport db@c", "DELETE /v1/volumes/db/snapshots/c/export"),
		refused("snapshot schedule db --hourly 5000", ""),
		refused("snapshot schedule --all --monthly 999",
			`POST /v1/snapshot-schedules {"all":true,"schedule":{"monthly":999}}`),
		accepted("snapshot schedule --label none --daily 1",
			`POST /v1/snapshot-schedules {"label":"none","schedule":{"daily":1}}`),
		refused("volume flatten db", "PUT /v1/volumes/db/flatten"),
		accepted("volume flatten copy --no-wait", "PUT /v1/volumes/copy/flatten"),
		refused("volume defragment none", "PUT /v1/volumes/none/defragment"),
		accepted("volume defragment db", "PUT /v1/volumes/db/defragment"),
		accepted("volume delete copy --yes", "DELETE /v1/volumes/copy"),
		refused("volume force db --confirm db", ""),
		refused("disk remove 1 --yes", "DELETE /v1/disks/1"),
		refused("node remove n1 --yes", "DELETE /v1/nodes/n1"),
		refused("disk replace 1 $WORK/a", `POST /v1/disks/2/replace {"path":"$WORK/a"}`), // in use
		accepted("rebalance on", `PATCH /v1/migrations {"rebalance":true}`),
		refused("", `PATCH /v1/migrations {"priority":"high"}`),
		accepted("host setup --root $WORK -i eth1", ""),
	}},
	{at: "n1", prepare: func(s sites) {
		if err := os.WriteFile(filepath.Join(s.work, "etc/modprobe.d/aoe.conf"), []byte("mine\n"), 0o600); err != nil {
			s.t.Fatal(err)
		}
		running("n1", "volume delete db --yes --force", "volume create db --size 4MiB --layout 2+1 --domain disk",
			"disk detach 2 --yes")(s)
		s.wait("n1", "degraded:")
		running("n1", "disk detach 3 --yes")(s)
		s.wait("n1", "suspended:")
	}, actions: []action{
		refused("host setup --root $WORK -i eth1", ""),
		refused("disk replace 3 $WORK/d --size 64MiB", // the volume needs it
			`POST /v1/disks/3/replace {"path":"$WORK/d","size_bytes":67108864}`),
		refused("disk evacuate 1", "PUT /v1/disks/1/evacuation"),
		accepted("volume force db --confirm db", ""),
		accepted("disk replace 3 $WORK/d --size 64MiB",
			`POST /v1/disks/3/replace {"path":"$WORK/d","size_bytes":67108864}`),
		refused("recover --confirm lab", ""), // the node runs
	}},
	{at: "n1", prepare: stopping("n1"), actions: []action{
		refused("recover --confirm lab", ""), // it still has its data directory
	}},
	{at: "new", actions: []action{
		refused(recoverLab+" --accept-loss nothing", ""),
		accepted(recoverLab+" --accept-loss db", ""),
	}},
}

// An NVMe attachment counts as open, although its host has never connected.
var nvmeStages = []stage{
	{at: "n1", prepare: running("n1", addWeb, "volume create db --size 4MiB --thin --attach web",
		"snapshot create db a", "volume create os --size 4MiB --thin --attach web", "group create vm os",
		"group snapshot vm s"),
		actions: []action{
			refused("volume attach db --everybody", ""),
			accepted("volume attach db web --nvme", ""),
			accepted(addWeb, ""),
			refused(addWeb+" --from 10.0.0.1", ""),
			accepted(addWeb+" --replace", ""),
			refused(addWeb+"2 --replace", ""), // it is attached
			refused("snapshot rollback db@a --yes", "POST /v1/volumes/db/snapshots/a/rollback"),
			accepted("snapshot rollback db@a --yes --force", "POST /v1/volumes/db/snapshots/a/rollback?force=true"),
			refused("volume delete db --yes", "DELETE /v1/volumes/db?delete_snapshots=true"),
			accepted("volume delete db --yes --force", "DELETE /v1/volumes/db?force=true&delete_snapshots=true"),
			refused("group rollback vm@s --yes", "POST /v1/group-snapshots/vm@s/rollback"),
			accepted("group rollback vm@s --yes --force", "POST /v1/group-snapshots/vm@s/rollback?force=true"),
		}},
}

var accessStages = []stage{
	{at: "n1", prepare: running("n1", "volume create db --size 4MiB --thin --access open",
		"host add web --mac 02:00:00:00:00:01", "token create ops --role read",
		"shelf add 8 --no-wait"), actions: []action{
		refused("volume detach db web", ""), // it is open to all
		refused("volume attach db typo", ""),
		accepted("volume attach db web", ""),
		refused("host remove web", ""),
		accepted("volume detach db web", ""),
		accepted("volume clear-reservation db --force", "DELETE /v1/volumes/db/reservation?force=true"),
		refused("volume clear-reservation typo --force", "DELETE /v1/volumes/typo/reservation?force=true"),
		refused("host revoke-key web", ""),
		accepted("host add web --nqn nqn.web --replace", ""),
		accepted("host revoke-key web", ""),
		accepted("host remove web", "DELETE /v1/hosts/web"),
		refused("host remove web", "DELETE /v1/hosts/web"),
		accepted("token revoke ops", "DELETE /v1/tokens/ops"),
		refused("token revoke ops", "DELETE /v1/tokens/ops"),
		refused("invitation revoke 1234", "DELETE /v1/invitations/1234"),
		accepted("snapshot receive db --abort", ""),
		refused("snapshot receive typo --abort", ""),
		refused("disk repair $WORK/none --yes", ""),
		refused("disk add $WORK/a --force", ""),
		accepted("disk add $WORK/e --size 64MiB", ""),
		refused("disk dismiss 9", "POST /v1/disks/9/dismiss"),
		accepted("disk dismiss 1", "POST /v1/disks/1/dismiss"),
		refused("shelf retire 9", ""),
		accepted("shelf retire 8", ""),
		accepted("snapshot schedule db --daily 1", ""),
		accepted("upgrade finish --yes", ""),
		accepted("site off --yes", ""),
	}},
	{at: "n1", prepare: stopping("n1"), actions: []action{
		refused("init --undo --yes", ""), // it has a volume
		refused("site off --yes", ""),
		refused("upgrade finish --yes", ""),
		accepted("disk repair --yes", ""),
	}},
	{at: "new", actions: []action{
		refused("init"+newNode+"$WORK/a", ""), // a disk of n1
		accepted("init"+newNode+"$WORK/d", ""),
		accepted("init --undo --yes", ""),
	}},
}

const newNode = " --node new --advertise $HOST:7780 --disk-size 64MiB --disk "

var joinStages = []stage{{at: "new", actions: []action{
	refused("join $TOKEN"+newNode+"$WORK/a", ""),
	accepted("join $TOKEN"+newNode+"$WORK/d", ""),
	refused("join $TOKEN"+newNode+"$WORK/d", ""),
}}}

const recoverLab = "recover --confirm lab --disk $WORK/a,$WORK/b,$WORK/d --timeout 1ms"

const recoverN3 = "recover --confirm clade --accept-loss mirror --timeout 1ms"

var nodeStages = []stage{
	{at: "n1", prepare: running("n1", "migration pause", "volume create mirror --size 4MiB --layout 1+1 --disks 2,3",
		"volume migrate mirror --undo", "disk add $WORK/spare --size 64MiB"), actions: []action{
		refused("disk forget 4 --yes", "POST /v1/disks/4/forget"),
		accepted("disk detach 4 --yes", "POST /v1/disks/4/detach"),
		refused("disk wipe $WORK/spare --yes", ""),
		accepted("disk remove 4 --yes", "DELETE /v1/disks/4"),
		refused("disk detach 4 --yes", "POST /v1/disks/4/detach"),
		accepted("disk wipe $WORK/spare --yes", ""),
		refused("node remove n2 --yes", "DELETE /v1/nodes/n2"),
		accepted("disk evacuate 2", "PUT /v1/disks/2/evacuation"),
		refused("disk evacuate 3", "PUT /v1/disks/3/evacuation"), // one disk would be left
		accepted("disk evacuate 2 --undo", ""),
		accepted("node retire n2", "PUT /v1/nodes/n2/retirement"),
		refused("node retire n3", "PUT /v1/nodes/n3/retirement"),
		accepted("node retire n2 --undo", ""),
		refused("volume migrate mirror --layout 3+1", `PUT /v1/volumes/mirror/migration {"layout":"3+1"}`),
		accepted("volume migrate mirror --disks 1,2", `PUT /v1/volumes/mirror/migration {"disks":[1,2]}`),
		accepted("volume migrate mirror --undo", ""),
		refused("volume migrate mirror --class tape", `PUT /v1/volumes/mirror/migration {"class":"tape"}`),
		accepted("volume migrate mirror --class any", `PUT /v1/volumes/mirror/migration {"class":"any"}`),
		accepted("drain n1", "PUT /v1/nodes/n1/drain"),
	}},
	{at: "n1", prepare: running("n1", "node set n1 --rack a"), actions: []action{
		refused("drain --rack b", "PUT /v1/racks/b/drain"),
		accepted("drain --rack a", "PUT /v1/racks/a/drain"),
	}},
	{at: "n3", prepare: func(s sites) {
		running("n1", "volume create during --size 4MiB", "volume delete during --yes", "drain n1 --undo")(s)
		s.wait("n1", "any one node may stop now")
		stopping("n3")(s)
		s.wait("n1", "node n3 is down")
		s.expect("n3", recoverN3+" --dry-run", "a node runs at", "[exit 4]")
	}, actions: []action{refused(recoverN3, "")}}, // n1 and n2 run
	{at: "n1", actions: []action{
		refused("node remove n1 --yes", "DELETE /v1/nodes/n1"), // it holds no data, but the quorum needs it
		refused("node retire n1", "PUT /v1/nodes/n1/retirement"),
		refused("node remove n3 --yes", "DELETE /v1/nodes/n3"),
		accepted("volume delete mirror --yes", "DELETE /v1/volumes/mirror"),
		refused("node block n1 --yes", "POST /v1/nodes/n1/block"),
		accepted("node block n3 --yes", "POST /v1/nodes/n3/block"),
		accepted("node remove n3 --yes", "DELETE /v1/nodes/n3"),
	}},
	{at: "n1", prepare: func(s sites) {
		running("n1", "volume create mirror --size 4MiB --layout 1+1")(s)
		stopping("n2")(s)
		s.wait("n1", "no quorum")
	}, concurrent: true, actions: []action{
		refused("rebalance on", ""),
		refused("drain n1", "PUT /v1/nodes/n1/drain"),
		refused("disk evacuate 1 --undo", "DELETE /v1/volumes/mirror"),
		refused("volume migrate mirror --undo", "DELETE /v1/disks/1"),
	}},
}

const (
	primary = "/v1/volumes/db/replication"
	replica = "/v1/volumes/e9.20/replication"
	linked  = "/v1/groups/vm/replication" // in both clusters
)

var peerAdd = regexp.MustCompile(`(?m)^clade (peer add .*)`)

var replicationStages = []stage{
	{at: "prod", prepare: func(s sites) {
		s.expect("dr", peerAdd.FindStringSubmatch(s.expect("prod", "peer invite"))[1])
		running("prod", "volume create db --size 4MiB", "volume create a --size 4MiB --thin",
			"volume create b --size 4MiB --thin", "group create vm a b")(s)
	}, actions: []action{
		refused("replication demote db --yes", "POST "+primary+"/demote"),
		refused("replication stop db --yes", "DELETE "+primary),
		refused("replication demote --group vm --yes", "POST "+linked+"/demote"),
		refused("replication stop --group vm --yes", "DELETE "+linked),
		refused("", "POST /v1/peers/dr/replication/demote"),
		refused("", "POST /v1/peers/dr/replication/promote"),
		refused("", "POST /v1/peers/dr/replication/resync"),
		refused("peer remove nobody --yes", "DELETE /v1/peers/nobody"),
	}},
	{at: "dr", prepare: running("prod", "replication start db --to dr --every 1h",
		"replication start --group vm --to dr --every 1h", "replication sync --peer dr"),
		actions: []action{
			refused("replication promote e9.20 --force --at x --yes", "POST "+replica+"/promote?force=true&at=x"),
			refused("replication promote e9.20 --yes", "POST "+replica+"/promote"), // prod is primary
			refused("replication promote --peer prod --yes", ""),
			refused("replication set e9.20 --daily 5000", ""),
			accepted("replication set e9.20 --daily 2 --every 2h", ""),
			refused("snapshot schedule e9.20 --daily 1", ""),
			refused("group remove vm b", ""),
			refused("replication promote --group vm --yes", "POST "+linked+"/promote"),
			refused("replication promote --group vm --force --at x --yes", "POST "+linked+"/promote?force=true&at=x"),
			refused("replication promote a --force --yes", "POST /v1/volumes/a/replication/promote?force=true"),
		}},
	{at: "prod", actions: []action{
		refused("replication resync db --yes", "POST "+primary+"/resync"), // it is the only primary
		refused("replication resync --peer dr --yes", ""),
		refused("replication resync --group vm --yes", "POST "+linked+"/resync"),
		refused("group remove vm a b", ""),
		accepted("group remove vm b", ""),
		accepted("replication demote --group vm --yes", "POST "+linked+"/demote"),
		accepted("replication demote db --yes", "POST "+primary+"/demote"),
		accepted("", "POST /v1/peers/dr/replication/demote"),
		refused("replication resync db --yes", "POST "+primary+"/resync"), // neither side is primary
	}},
	{at: "dr", actions: []action{
		accepted("replication promote e9.20 --yes", "POST "+replica+"/promote"),
		accepted("replication promote --group vm --yes", "POST "+linked+"/promote"),
		accepted("", "POST /v1/peers/prod/replication/promote"),
	}},
	{at: "prod", actions: []action{
		accepted("replication promote db --force --yes", "POST "+primary+"/promote?force=true"),
		accepted("replication promote --group vm --force --yes", "POST "+linked+"/promote?force=true"),
	}},
	{at: "dr", prepare: func(s sites) {
		s.await("dr", "replication status e9.20", "split brain")
		s.await("dr", "replication status --group vm", "split brain")
	}, actions: []action{
		accepted("replication resync --group vm --yes", "POST "+linked+"/resync"),
		accepted("replication stop --group vm --yes", "DELETE "+linked),
		accepted("replication resync e9.20 --yes", "POST "+replica+"/resync"),
		accepted("", "POST /v1/peers/prod/replication/resync"),
		accepted("replication stop e9.20 --yes", "DELETE "+replica),
		accepted("peer remove prod --yes", "DELETE /v1/peers/prod"),
	}},
}

// running returns a preparation that runs commands at a node. All of them must succeed.
func running(at string, lines ...string) func(sites) {
	return func(s sites) {
		for _, line := range lines {
			s.expect(at, line)
		}
	}
}

func stopping(node string) func(sites) {
	return func(s sites) {
		s.stop(node)
	}
}

// threeDisks is a cluster of one node with three disks.
func threeDisks(t *testing.T) sites {
	return clusterOf(t, "init --cluster lab --shelf 7 --disk $WORK/a,$WORK/b,$WORK/c")
}

// threeNodes is a cluster of three nodes with one disk each.
func threeNodes(t *testing.T) sites {
	return clusterOf(t, "init --shelf 7 --disk $WORK/a",
		"join $TOKEN --disk $WORK/b",
		"join $TOKEN --disk $WORK/c")
}

// clusterOf starts one node for each setup command.
func clusterOf(t *testing.T, setups ...string) sites {
	s := sites{newScript(t)}
	s.joins = true
	for i, setup := range setups {
		name := fmt.Sprint("n", i+1)
		s.expect(name, fmt.Sprintf("%s --node %s --advertise $HOST:%d --disk-size 64MiB", setup, name, 7770+10*i))
		s.start(name)
		s.wait("n1", "HEALTHY")
		s.wait(name, "HEALTHY")
	}
	return s
}
