package node

import (
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/setup"
	"clade/store"
)

// What is printed as JSON has UUIDs as text. The types themselves stay as they are: files, commands and messages hold them as numbers.

type preparedJSON struct {
	*setup.Prepared
	Identity identityJSON `json:"identity"`
}

type identityJSON struct {
	*datadir.Identity
	Cluster string `json:"cluster"`
	Key     string `json:"key"`
}

func readablePrepared(p *setup.Prepared) preparedJSON {
	return preparedJSON{p, identityJSON{&p.Identity, report.UUIDText(p.Identity.Cluster), report.UUIDText(p.Identity.Key)}}
}

type checkJSON struct {
	*store.CheckReport
	Identity diskIdentityJSON `json:"identity"`
}

type diskIdentityJSON struct {
	*store.Identity
	Cluster string `json:"cluster"`
	UUID    string `json:"uuid"`
}

func readableCheck(r *store.CheckReport) checkJSON {
	if r.Damage == nil {
		r.Damage = []store.Damage{} // nothing is [], not null
	}
	return checkJSON{r, diskIdentityJSON{&r.Identity, report.UUIDText(r.Identity.Cluster), report.UUIDText(r.Identity.UUID)}}
}
