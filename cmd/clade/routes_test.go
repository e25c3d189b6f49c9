package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
)

// commandRoutes has the route of the described API that does what a command does.
var commandRoutes = map[string]string{
	"status": "GET health", "df": "GET capacity", "top": "GET volumes", "events": "GET events",
	"drain": "PUT nodes/{name}/drain", "handoff": "PATCH volumes/{name}",

	"volume create": "POST volumes", "volume list": "GET volumes", "volume show": "GET volumes/{name}",
	"volume clients": "GET volumes/{name}", "volume delete": "DELETE volumes/{name}",
	"volume grow": "PATCH volumes/{name}", "volume limit": "PATCH volumes/{name}",
	"volume rename": "PATCH volumes/{name}", "volume label": "PATCH volumes/{name}",
	"volume attach": "PATCH volumes/{name}/access", "volume detach": "PATCH volumes/{name}/access",
	"volume defragment": "PUT volumes/{name}/defragment", "volume auto-defragment": "GET settings",
	"volume clone": "POST volumes/{name}/clones", "volume flatten": "PUT volumes/{name}/flatten",
	"volume migrate": "PUT volumes/{name}/migration", "volume scrub": "POST volumes/{name}/scrub",
	"volume default-strict": "GET settings", "volume strict": "PATCH volumes/{name}",
	"volume protect": "PATCH volumes/{name}", "volume trash": "GET settings",
	"volume undelete":       "POST volumes/{name}/undelete",
	"volume default-class":  "GET settings",
	"volume default-access": "GET settings", "volume domain": "PATCH volumes/{name}",

	"snapshot create": "POST volumes/{name}/snapshots", "snapshot list": "GET volumes/{name}/snapshots",
	"snapshot schedule": "PUT volumes/{name}/schedule",
	"snapshot delete":   "DELETE volumes/{name}/snapshots/{snapshot}",
	"snapshot rollback": "POST volumes/{name}/snapshots/{snapshot}/rollback",
	"snapshot export":   "PUT volumes/{name}/snapshots/{snapshot}/export",
	"snapshot unexport": "DELETE volumes/{name}/snapshots/{snapshot}/export",

	"group create": "POST groups", "group list": "GET groups", "group show": "GET groups/{name}",
	"group add": "PATCH groups/{name}", "group remove": "PATCH groups/{name}", "group delete": "DELETE groups/{name}",
	"group schedule": "PUT groups/{name}/schedule", "group snapshot": "POST group-snapshots",
	"group snapshots": "GET group-snapshots", "group delete-snapshot": "DELETE group-snapshots/{id}",
	"group rollback": "POST group-snapshots/{id}/rollback", "group clone": "POST group-snapshots/{id}/clones",

	"backup restore":        "POST backup-restores",
	"backup repository add": "POST backup-repositories", "backup repository list": "GET backup-repositories",
	"backup repository set":    "PATCH backup-repositories/{name}",
	"backup repository resume": "PATCH backup-repositories/{name}",
	"backup repository remove": "DELETE backup-repositories/{name}",
	"backup schedule":          "POST backup-schedules", "backup create": "POST backups",
	"backup delete": "POST backups", "backup acknowledge": "PATCH backup-series/{id}",
	"backup repository check": "GET backup-repositories/{name}/checks",

	"shelf list": "GET shelves", "shelf add": "POST shelves", "shelf retire": "PUT shelves/{number}/retirement",
	"shelf auto": "PATCH settings", "jumbo-frames": "PATCH settings",

	"rack list": "GET racks", "rack prefer": "PUT racks/{name}/preference",

	"disk add": "POST disks", "disk list": "GET disks", "disk show": "GET disks/{id}",
	"disk replace": "POST disks/{id}/replace", "disk evacuate": "PUT disks/{id}/evacuation",
	"disk candidates": "GET disks/candidates", "disk set": "PATCH disks/{id}",
	"disk remove": "DELETE disks/{id}", "migration list": "GET operations",

	"disk attach": "POST disks/{id}/attach", "disk detach": "POST disks/{id}/detach",
	"disk dismiss": "POST disks/{id}/dismiss", "disk forget": "POST disks/{id}/forget",
	"migration pause": "PATCH migrations", "migration resume": "PATCH migrations",
	"migration fast": "PATCH migrations", "migration priority": "PATCH migrations",
	"rebalance on": "PATCH migrations", "rebalance off": "PATCH migrations",

	"node block": "POST nodes/{name}/block", "node rekey": "POST nodes/{name}/rekey",
	"node list": "GET nodes", "node show": "GET nodes/{name}", "node invite": "POST node-invitations",
	"node retire": "PUT nodes/{name}/retirement", "node remove": "DELETE nodes/{name}",
	"upgrade status": "GET nodes", "node set": "PATCH nodes/{name}",

	"volume clear-reservation": "DELETE volumes/{name}/reservation", "volume widen": "POST volumes/{name}/widen",

	"host revoke-key": "POST hosts",

	"host add": "POST hosts", "host list": "GET hosts", "host remove": "DELETE hosts/{name}",
	"host show": "GET hosts/{name}",
	"alert set": "PATCH alerts", "alert show": "GET alerts", "alert test": "POST alerts/test",
	"alert mute":   "PATCH alerts",
	"token create": "POST tokens", "token list": "GET tokens", "token revoke": "DELETE tokens/{name}",
	"invitation list": "GET invitations", "invitation revoke": "DELETE invitations/{id}",

	"peer invite": "POST invitations", "peer add": "POST peers", "peer list": "GET peers",
	"peer set": "PATCH peers/{name}", "peer remove": "DELETE peers/{name}", "peer resume": "POST peers/{name}/resume",
	"replication start": "POST volumes/{name}/replication", "replication stop": "DELETE volumes/{name}/replication",
	"replication set": "PATCH volumes/{name}/replication", "replication status": "GET replications",
	"replication sync":    "POST volumes/{name}/replication/sync",
	"replication verify":  "POST volumes/{name}/replication/verify",
	"replication demote":  "POST volumes/{name}/replication/demote",
	"replication promote": "POST volumes/{name}/replication/promote",
	"replication resync":  "POST volumes/{name}/replication/resync",
}

// withoutRoute lists the other commands that talk to a node, by the reason why they have no route.
var withoutRoute = map[string][]string{
	"it acts on the machine where it runs": {"csi", "fence", "host connect", "host disconnect", "support",
		"disk wipe", "disk repair", "backup agent"},
	"it reads a backup repository, which nodes never do": {"backup list", "backup verify", "backup extract",
		"backup connect", "backup prune"},
	"its data is a stream, which has a low-level route": {"snapshot send", "snapshot receive", "volume import"},

	"it can lose data or lock a node out, so a person must read what it asks": {"volume force", "upgrade finish"},

	"it is a sequence of steps that ends or begins with the nodes being off": {"site off", "site on"},
	"it only formats what GET /v1/replications and /v1/volumes return":       {"replication manifests"},
	"it is rare, and one low-level request does it":                          {"snapshot keep"},
}

func TestEveryCommandHasARouteOrAReason(t *testing.T) {
	node := service.New(nil)
	node.EnableReplication(nil, nil)
	routes, unused := rest.Routes(node), map[string]bool{}
	for name, route := range commandRoutes {
		unused[name] = true
		pattern := strings.Replace(route, " ", " /v1/", 1)
		if !slices.ContainsFunc(routes, func(r rest.Route) bool { return r.Pattern == pattern }) {
			t.Errorf("clade %s: there is no route %s", name, pattern)
		}
	}
	for _, names := range withoutRoute {
		for _, name := range names {
			unused[name] = true
		}
	}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		name := strings.TrimPrefix(cmd.CommandPath(), "clade ")
		if cmd.Flag("api") != nil && !cmd.HasSubCommands() && !unused[name] {
			t.Errorf("clade %s: add it to commandRoutes, or to withoutRoute with its reason", name)
		}
		delete(unused, name)
		for _, c := range cmd.Commands() {
			visit(c)
		}
	}
	visit(newRootCommand())
	if len(unused) > 0 {
		t.Errorf("these commands do not exist: %v", unused)
	}
}
