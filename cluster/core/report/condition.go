package report

import (
	"strings"

	"clade/cluster/api"
)

// Unreachable is the condition of a served volume whose hosts have no SAN path to any node.
const Unreachable = "unreachable"

// markConditions names what makes I/O wait or fail on volumes that are served. Their Health only
// says whether their disks are in sync.
func markConditions(volumes []VolumeStatus) {
	for i := range volumes {
		switch v := &volumes[i]; {
		case v.Health != "healthy" && v.Health != "degraded":
			v.Condition = ""
		case v.Condition == Unreachable:
		case v.HasLostData():
			v.Condition = "damaged"
		case v.Space != nil && v.Space.Full:
			v.Condition = "full"
		default:
			v.Condition = replicaCondition(v.Replication)
		}
	}
}

// HealthText combines the health and the condition of a volume or group for people.
func HealthText(health, condition string) string {
	return strings.Join(HealthTerms(health, condition), ", ")
}

// HealthTerms returns the parts of HealthText.
func HealthTerms(health, condition string) []string {
	switch {
	case condition == "":
		return []string{health}
	case health == "healthy":
		return []string{condition}
	}
	return []string{health, condition}
}

// HealthText returns the volume's health as tables show it.
func (v *VolumeStatus) HealthText() string { return HealthText(v.Health, v.Condition) }

// replicaCondition says why a replica is not a usable copy of its primary. r may be nil.
func replicaCondition(r *api.Replication) string {
	switch {
	case r == nil || r.Role != api.RoleReplica:
	case r.Damaged:
		return "damaged"
	case r.State == api.ReplicationStopped:
		return "stopped"
	}
	return ""
}
