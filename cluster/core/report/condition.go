package report

// markConditions names what makes I/O wait or fail on volumes that are served. Their Health only
// says whether their disks are in sync.
func markConditions(volumes []VolumeStatus) {
	for i := range volumes {
		switch v := &volumes[i]; {
		case v.Health != "healthy" && v.Health != "degraded":
		case v.Scrub.Lost > 0:
			v.Condition = "damaged"
		case v.Space != nil && v.Space.Full:
			v.Condition = "full"
		}
	}
}

// HealthText combines the health and the condition of a volume or group for people.
func HealthText(health, condition string) string {
	switch {
	case condition == "":
		return health
	case health == "healthy":
		return condition
	}
	return health + ", " + condition
}

// HealthText returns the volume's health as tables show it.
func (v *VolumeStatus) HealthText() string { return HealthText(v.Health, v.Condition) }
