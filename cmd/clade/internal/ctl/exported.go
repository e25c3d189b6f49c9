package ctl

import (
	"clade/cluster/runtime"
	"clade/membership"
	"clade/raid"
)

// Token returns the token for https, from the environment.
func Token() (string, error) { return apiToken("") }

// UsualLayout returns the layout and the failure domain that 'clade volume create' chooses if no layout is given.
func UsualLayout(s *runtime.Status, domain membership.FailureDomain) (raid.Layout, membership.FailureDomain, error) {
	return chooseLayout(s, nil, domain == "" || domain == membership.DomainMachine)
}

// Settled reports whether a status is fit to choose a layout by.
func Settled(s *runtime.Status) bool { return isSettled(s) }
