package ctl

import (
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

func TestAnNVMeHostIsOpenUnlessTheVolumeIsKnownToBeAReplica(t *testing.T) {
	for link, open := range map[*api.Replication]bool{
		nil:                     true,
		{Role: api.RolePrimary}: true,
		{Role: api.RoleReplica}: false,
		{Role: api.RoleReplica, RoleUnconfirmed: true}: true,
	} {
		clients := allClients(&report.VolumeStatus{Replication: link, NVMe: []api.NVMeAttachment{{Host: "web"}}})
		if host, ok := clients[0].(nvmeClient); !ok || host.Open != open {
			t.Errorf("%+v: %+v", link, clients)
		}
	}
}
