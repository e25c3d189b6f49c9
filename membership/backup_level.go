package membership

// Commands about backups need feature level 13 if they use one of its fields.

func backupLevel(usesNewField bool) Capability {
	if usesNewField {
		return capBackupCare
	}
	return capBackups
}

func (*BackupAcknowledge) needs() Capability { return capBackupCare }
func (*BackupAdmit) needs() Capability       { return capBackupCare }
func (*RepositoryCheck) needs() Capability   { return capBackupCare }

func (c *BackupBegin) needs() Capability    { return backupLevel(c.RepositoryID != "") }
func (c *BackupProgress) needs() Capability { return backupLevel(c.Waiting != "") }
func (c *BackupRestore) needs() Capability {
	if c.Group != "" {
		return capGroupRestore
	}
	return backupLevel(c.Claim != nil && c.Claim.Waiting != "")
}
func (c *BackupUpdate) needs() Capability    { return backupLevel(c.Verified) }
func (c *RepositoryFail) needs() Capability  { return backupLevel(c.Outage) }
func (c *RestoreProgress) needs() Capability { return backupLevel(c.Claim.Waiting != "") }

func (c *BackupSchedule) needs() Capability {
	if c.Timezone != "" {
		return CapScheduleZones
	}
	return backupLevel(c.Start != "")
}

func (c *BackupEnd) needs() Capability {
	return backupLevel(c.NoSpace || c.SlicesRead != 0 || c.SlicesLeft != 0)
}

func (c *RepositorySet) needs() Capability {
	r := &c.Repository
	return backupLevel(r.ID != "" || r.Addressing != "" || r.DailySlices != 0 || r.Secrets.Proxy != "" || r.Outage)
}
