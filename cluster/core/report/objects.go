package report

import (
	"regexp"
	"strconv"

	"clade/raid"
)

// Failures come in stages: a disk stalls, becomes slow, and dies. The status has a problem for each
// stage, but operators get one alert for each object. This file says which problems are stages of
// one object, and in which order.

// Rank orders the problems of one object. A higher rank is worse, and 0 means that it is well.
type Rank int

// Each severity has ten ranks, for its stages.
const (
	rankNotice Rank = 10 * (iota + 1)
	rankProblem
	rankUrgent

	// rankFlapping is the rank of an object that fails again and again, but works now.
	rankFlapping = rankProblem - 1
)

// RecurringSuffix turns the key of a brief fault into that of the problem that it keeps recurring.
const RecurringSuffix = "-recurring"

// stagedKeys lists the objects whose stages have different keys. In each pattern, the groups named
// "of" form the object, and the group "stage" is looked up in stages. The key of any other problem
// is its object.
var stagedKeys = []struct {
	pattern *regexp.Regexp
	suffix  string
	stages  map[string]Rank
}{
	{regexp.MustCompile(`^(?P<of>disk-\d+)-(?P<stage>worn|stalls|defects|rots|unmonitored|hot|smart)$`), "",
		map[string]Rank{"stalls": 1, "defects": 2, "rots": 3, "unmonitored": 4, "smart": 5}},
	{regexp.MustCompile(`^(?P<of>node-\d+)-(?P<stage>restarts|starved)$`), "", map[string]Rank{"starved": 1}},
	{regexp.MustCompile(`^(?P<of>node-\d+)-(?:(?P<stage>san|deaf|mute|loss)-\d+|link-hold)$`), "-san",
		map[string]Rank{"deaf": 1, "mute": 1, "san": 2}},
	{regexp.MustCompile(`^(?P<of>volume-\d+-room)-(?P<stage>soon|75|90|full)$`), "",
		map[string]Rank{"75": 1, "full": 1}},
	{regexp.MustCompile(`^(?P<of>backup)-(?P<stage>waiting|failing|overdue)(?P<of>-.+)$`), "",
		map[string]Rank{"failing": 1}},
	{regexp.MustCompile(`^(?P<of>volume)-\d+(?P<of>-class)$`), "", nil}, // one notice names all volumes
}

// ObjectOf returns what the problem with a key is about.
func ObjectOf(key string) string {
	object, _ := parseKey(key)
	return object
}

func parseKey(key string) (object string, stage Rank) {
	if n := len(key) - len(RecurringSuffix); n > 0 && key[n:] == RecurringSuffix {
		key = key[:n]
	}
	for _, staged := range stagedKeys {
		groups := staged.pattern.FindStringSubmatch(key)
		if groups == nil {
			continue
		}
		for i, name := range staged.pattern.SubexpNames() {
			switch name {
			case "of":
				object += groups[i]
			case "stage":
				stage = staged.stages[groups[i]]
			}
		}
		return object + staged.suffix, stage
	}
	return key, 0
}

// Rank returns how bad the problem is, compared with the others of its object.
func (p *Problem) Rank() Rank {
	_, stage := parseKey(p.Key)
	stage += p.Stage
	switch {
	case p.Flapping:
		return rankFlapping
	case p.Urgent:
		return rankUrgent + stage
	case p.Notice:
		return rankNotice + stage
	}
	return rankProblem + stage
}

// stage orders problems that share a key and a severity.
func (p *Problem) stage(n Rank) *Problem {
	p.Stage = n
	return p
}

// Stages of a disk or a node. They rank among those in stagedKeys.
const (
	stageSlow     Rank = 1
	stageLagging  Rank = 7
	stageCutOff   Rank = 8
	stageUnusable Rank = 9
)

var numberedObject = regexp.MustCompile(`^(disk|node|volume|replication)-(\d+)(-.+)?$`)

// IsVolumeHealth reports whether a key is that of a volume which is degraded or not served.
func IsVolumeHealth(key string) bool {
	groups := numberedObject.FindStringSubmatch(key)
	return groups != nil && groups[1] == "volume" && groups[3] == ""
}

// Hides reports whether an object's problems would be missing from the status, because the node
// that observes the object is silent. Their absence then does not mean that the object is well.
func (s *Status) Hides(object string) bool {
	groups := numberedObject.FindStringSubmatch(object)
	if groups == nil {
		return false
	}
	kind, aspect := groups[1], groups[3]
	id, _ := strconv.ParseUint(groups[2], 10, 64)
	away := func(node raid.NodeID) bool {
		x := s.Node(node)
		return x != nil && x.State != "up"
	}
	switch {
	case kind == "node":
		return aspect != "" && away(raid.NodeID(id))
	case kind == "disk":
		for i := range s.Disks {
			if d := &s.Disks[i]; uint64(d.ID) == id {
				return away(d.Node)
			}
		}
	case kind == "replication" || aspect != "":
		for i := range s.Volumes {
			if v := &s.Volumes[i]; uint64(v.ID) == id {
				return v.Trash == nil && v.Health == "down"
			}
		}
	}
	return false
}
