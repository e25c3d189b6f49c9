package config

import "clade/membership"

// Duties returns the optional services that the configuration turns on.
func (c *Config) Duties() (duties membership.Duties) {
	if c.Notify != "" {
		duties |= membership.DutyAlerts
	}
	if c.Admin.HTTPS != "" {
		duties |= membership.DutyHTTPS
	}
	if c.Admin.Metrics != "" || c.Admin.TCP != "" {
		duties |= membership.DutyMetrics
	}
	return duties
}

func declinedDuties(tree map[string]any) (duties membership.Duties) {
	for i, key := range membership.AllDuties.Keys() {
		if written(tree, key) == "" {
			duties |= 1 << i
		}
	}
	return duties
}
