package service

import (
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/timetext"
	"clade/membership"
)

// checkTimezone returns a schedule's time zone as it is stored. UTC is stored as no zone, which
// every feature level understands.
func checkTimezone(name string, featureLevel int) (string, error) {
	if name == "" || strings.EqualFold(name, "UTC") {
		return "", nil
	}
	if _, err := timetext.LoadZone(name); err != nil {
		return "", invalid("%v", err)
	}
	if !membership.CapScheduleZones.At(featureLevel) {
		return "", fail(api.CodeNeedsUpgrade, "when all nodes run the new release: clade upgrade finish",
			"schedules can have a time zone only after the upgrade of the cluster is finished")
	}
	return name, nil
}

// checkSchedule returns a snapshot schedule as it is stored.
func checkSchedule(x api.Schedule, featureLevel int) (_ api.Schedule, err error) {
	x.Timezone, err = checkTimezone(x.Timezone, featureLevel)
	if x.Off() {
		x.Timezone = ""
	}
	if err == nil && !membership.SetSchedule(x).Needs().At(featureLevel) {
		err = fail(api.CodeNeedsUpgrade, "when all nodes run the new release: clade upgrade finish",
			"monthly snapshots, and deleting snapshots on full disks, need a finished upgrade of the cluster")
	}
	return wire.WithWait(x), err
}
