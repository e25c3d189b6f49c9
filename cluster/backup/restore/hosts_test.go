package restore

import (
	"testing"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
)

func TestAnNVMeHostIsNotKnownByItsNameAlone(t *testing.T) {
	const nqn, from = "nqn.2026-01.test:a", "10.0.0.0/24"
	const refused = "nobody|!register|!attach id|"
	has := func(name, nqn, from, auth string) func(*fake, *Request) {
		return func(f *fake, _ *Request) {
			f.Nodes = []report.NodeStatus{{NVMe: []string{"127.0.0.1:4420"}}}
			f.Hosts = []report.HostStatus{{Name: name, NQN: nqn, From: from, Auth: auth}}
		}
	}
	runScenarios(t, func() Request {
		b := backupOf("db", "e7.1", 1, attachedTo("a"))
		b.Volumes[0].Settings.Attachments[0].NVMe = true
		b.Site.Hosts = []backup.Host{{Name: "a", NQN: nqn, From: from}}
		q := requestFor(WholeSite, b)
		q.Hosts = true
		return q
	}, map[string]scenario{
		"the same host":     {has("a", nqn, from, api.AuthKey), "!register|attach id:1 a"},
		"another NQN":       {has("a", nqn+"2", from, api.AuthKey), refused + "a different host"},
		"any source":        {has("a", nqn, "", api.AuthKey), refused + "a different host"},
		"no authentication": {has("a", nqn, from, api.AuthNone), refused + "a different host"},
		"an unrelated host": {has("b", nqn+"2", from, api.AuthKey), "register a|attach id:1 a"},
		"a site without a SAN": {all(has("a", nqn, from, api.AuthKey), func(f *fake, q *Request) {
			f.Nodes[0].NoSAN, q.Jobs[0].Backup.Site.Hosts[0].MACs = true, []string{"02:00:00:00:00:0a"}
		}), "attach id:1 a"},
		"another name": {has("b", nqn, from, api.AuthKey), refused + "has its address or NQN"},
	})
}
