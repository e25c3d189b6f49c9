package rest

import "strings"

// enums lists the values of the responses' closed sets, by schema and property. They are not in
// struct tags, because some are too long for a line.
var enums = map[string]string{
	"Error.code": "invalid unauthorized forbidden not_found no_route exists no_room too_few_nodes in_use too_deep " +
		"open_to_all wrong_node needs_upgrade conflict changed damaged too_large no_answer unfinished",
	"Event.kind": "command failover handoff serving node_joined node_removed node_down node_up leader " +
		"volume_created volume_deleted degraded in_sync migration deletion problem volume disk node shelf backup",
	"AlertTarget.kind":      "webhook mail heartbeat notify",
	"AlertTest.kind":        "webhook mail heartbeat notify",
	"Node.state":            "up down booting",
	"Host.auth":             "dhchap none",
	"Attachment.transport":  "aoe nvme",
	"Disk.state":            "ok missing failed detached unreachable",
	"Token.role":            "metrics read fence admin",
	"NewToken.role":         "metrics read fence admin",
	"Volume.access":         "open hosts nobody",
	"Volume.failure_domain": "rack machine node disk",
	"Rack.state":            "up partial down",
	"Volume.health":         "healthy degraded receiving suspended down lost",
	"Group.health":          "healthy degraded receiving suspended down lost closed",
	"GroupSnapshot.kind":    "manual scheduled undo point",
	"BackupRun.kind":        "scheduled manual delete verify reclaim",
	"Origin.state":          "linked flattening cancelling independent",
	"Operation.kind":        "copy flatten grow migrate drain retire evacuate replace rebuild rebalance defragment",
	"Operation.state":       "running blocked done failed cancelled",
	"Peer.state":            "pairing connected unreachable suspended",
	"Replication.role":      "primary replica",
	"Replication.state": "starting idle sending receiving unreachable demoted stalled stopped needs_resync " +
		"split_brain",
	"BackupRepositoryUpdate.addressing": "auto path virtual",
}

// addEnums enters the enums into the schemas of an OpenAPI description.
func addEnums(schemas map[string]any) {
	for name, values := range enums {
		schema, key, _ := strings.Cut(name, ".")
		fields, _ := schemas[schema].(map[string]any)
		properties, _ := fields["properties"].(map[string]any)
		if property, ok := properties[key].(map[string]any); ok {
			property["enum"] = strings.Fields(values)
		}
	}
}
