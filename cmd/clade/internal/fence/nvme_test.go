package fence

import (
	"os"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/report"
	"clade/raid"
)

func TestTheAgentKnowsItsMachineByTheNQN(t *testing.T) {
	defer func(usual string) { nqnFile = usual }(nqnFile)
	nqnFile = t.TempDir() + "/hostnqn"
	os.WriteFile(nqnFile, []byte("nqn.a\n"), 0o600)
	n := newNode(t, "a")
	n.with(func() {
		n.status.Hosts = []report.HostStatus{{Name: "a", NQN: "nqn.a", MACs: []aoe.MAC{{2}}}, {Name: "b", NQN: "nqn.b"}}
		n.status.Volumes[0].NVMe = []api.NVMeAttachment{{Host: "a"}}
	})
	common := " --volumes e7.1 --state-dir " + t.TempDir() + " --api " + n.url
	for flags, says := range map[string]string{
		"-o off -n a --self x":         "does not fence itself",
		"-o off -n a --self b":         "does not fence itself",
		"-o on -n a --self a":          "set the option transport=nvme",
		"-o on -n b --self b":          `hostnqn has "nqn.a"`,
		"-o on -n a --transport iscsi": "choose nvme",
	} {
		if code, out := run(flags+common, ""); code != exitFailed || !strings.Contains(out, says) {
			t.Errorf("%s: exit %d: %s", flags, code, out)
		}
	}
	_, out := run("-o off -n b --self x"+common, "")
	n.with(func() {
		if len(n.requests) != 1 || !strings.Contains(n.requests[0], `"by":"a"`) {
			t.Errorf("the requests are %q: %s", n.requests, out)
		}
	})
}

func TestTheWatchdogNoticesAnEndedSubsystem(t *testing.T) {
	nqn := func(attachment uint64, rollbacks uint32) string {
		return target.NQN([16]byte{}, &target.Volume{Rollbacks: rollbacks}, &target.Attachment{Index: attachment})
	}
	r := record{Host: "a", Subsystems: map[raid.VolumeID]string{1: nqn(5, 0)}}
	for nqn, lost := range map[string]bool{nqn(5, 0): false, nqn(5, 1): false, nqn(6, 0): true} {
		v := &report.VolumeStatus{ID: 1, Access: report.AccessHosts, Attached: []string{"a"},
			NVMe: []api.NVMeAttachment{{Host: "a", NQN: nqn}}}
		if r.hasLost(v) != lost {
			t.Errorf("with the %s subsystem: want lost=%t", nqn, lost)
		}
	}
}
