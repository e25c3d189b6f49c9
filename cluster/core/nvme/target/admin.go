package target

import (
	"encoding/hex"

	"clade/cluster/core/nvme"
)

func (t *Target) adminCommand(c *controller, cmd *nvme.Command) {
	t.keepAlive(c) // Linux 6.1 sends no Keep Alive until it has set the controller up
	status, result := nvme.Success, uint64(0)
	switch op := cmd.Opcode(); {
	case cmd.IsFabrics(nvme.FabricsGetProperty):
		status, result = c.getProperty(cmd)
	case cmd.IsFabrics(nvme.FabricsSetProperty):
		status = t.setProperty(c, cmd)
	case op == nvme.OpKeepAlive:
	case op == nvme.OpFabrics || !c.ready():
		status = nvme.SequenceError
	case op == nvme.OpGetFeatures && cmd.Selector() == nvme.FeatureHostID:
		t.getHostID(c, cmd)
		return
	case op == nvme.OpGetFeatures || op == nvme.OpSetFeatures:
		status, result = t.feature(c, cmd)
	case op == nvme.OpAbort:
		result = 1 // not aborted
	case op == nvme.OpAsyncEvent:
		t.eventRequest(c, cmd.ID())
		return
	case op == nvme.OpIdentify:
		t.identify(c, cmd)
		return
	case op == nvme.OpGetLog:
		t.getLog(c, cmd)
		return
	default:
		status = nvme.InvalidOpcode
	}
	t.respond(c.admin, cmd.ID(), status, result)
	if c.subsystem == nil && c.events.enabled&nvme.EventDiscovery != 0 {
		t.watchLog(c.admin)
	}
}

func (c *controller) getProperty(cmd *nvme.Command) (status nvme.Status, value uint64) {
	switch property, _ := cmd.Property(); property {
	case nvme.PropertyCapabilities:
		value = nvme.Capabilities
	case nvme.PropertyVersion:
		value = nvme.Version
	case nvme.PropertyConfig:
		value = uint64(c.config)
	case nvme.PropertyStatus:
		if c.config&nvme.ConfigEnable != 0 {
			value |= nvme.ControllerReady
		}
		if c.config&nvme.ConfigShutdown != 0 {
			value |= nvme.ControllerShutDown
		}
	default:
		status = nvme.InvalidField
	}
	return status, value
}

func (t *Target) setProperty(c *controller, cmd *nvme.Command) nvme.Status {
	property, value := cmd.Property()
	if property != nvme.PropertyConfig {
		return nvme.InvalidField
	}
	wasReady := c.ready()
	c.config = value
	if wasReady && !c.ready() {
		t.stopIO(c)
	}
	if value&nvme.ConfigShutdown != 0 && c.io != nil {
		t.presence.noteShutdown(c.subsystem)
	}
	return nvme.Success
}

func (t *Target) identify(c *controller, cmd *nvme.Command) {
	q, id := c.admin, cmd.ID()
	switch selector := cmd.Selector(); {
	case cmd.DataBytes() != nvme.IdentifyBytes:
		t.respond(q, id, nvme.InvalidDataLength, 0)
	case selector == nvme.IdentifyController:
		t.respondData(q, id, t.identity(c).Data())
	case c.subsystem == nil:
		t.respond(q, id, nvme.InvalidField, 0)
	case selector == nvme.IdentifyLimits:
		t.respondData(q, id, t.identity(c).Limits())
	case selector == nvme.IdentifyActive:
		t.respondData(q, id, nvme.NamespaceList(cmd.Namespace() < nvme.NamespaceID && !c.subsystem.superseded))
	case selector != nvme.IdentifyNamespace && selector != nvme.IdentifyDescriptors:
		t.respond(q, id, nvme.InvalidField, 0)
	case cmd.Namespace() != nvme.NamespaceID:
		t.respond(q, id, nvme.InvalidNamespace, 0)
	case selector == nvme.IdentifyDescriptors:
		t.respondData(q, id, t.namespace(c).Descriptors())
	default:
		t.barriers.await(q, func() { t.respondData(q, id, t.namespace(c).Data()) })
	}
}

func (t *Target) identity(c *controller) nvme.Controller {
	s := c.subsystem
	if s == nil {
		return nvme.Controller{ID: c.id, Subsystem: nvme.DiscoveryNQN, Serial: hex.EncodeToString(t.cfg.Cluster[:8])}
	}
	return nvme.Controller{ID: c.id, Subsystem: s.nqn, Serial: s.volume.Serial, Discard: s.volume.Thin,
		Reservations: true}
}

func (t *Target) namespace(c *controller) nvme.Namespace {
	v := c.subsystem.volume
	return nvme.Namespace{Blocks: v.Bytes / nvme.BlockBytes, GUID: NGUID(v.Origin, v.ID), Discard: v.Thin,
		UsedBlocks: min(t.node.Usage(v.ID).AllocatedBytes, v.Bytes) / nvme.BlockBytes, Physical4K: v.Physical4K,
		Reservations: true}
}

func (t *Target) getLog(c *controller, cmd *nvme.Command) {
	offset, length := cmd.LogRange()
	if length != uint64(cmd.DataBytes()) {
		t.respond(c.admin, cmd.ID(), nvme.InvalidDataLength, 0)
		return
	}
	if c.subsystem == nil && (cmd.Selector() == nvme.LogDiscovery || cmd.Selector() == nvme.LogVolumes) {
		t.respondPadded(c.admin, cmd, t.discoveryLog(c, cmd))
		return
	}
	switch page := t.logPage(c, cmd); {
	case page == nil:
		t.respond(c.admin, cmd.ID(), nvme.InvalidLogPage, 0)
	case offset > uint64(len(page)):
		t.respond(c.admin, cmd.ID(), nvme.InvalidField, 0)
	default:
		t.respondPadded(c.admin, cmd, page[offset:])
	}
}

func (t *Target) logPage(c *controller, cmd *nvme.Command) []byte {
	if c.subsystem == nil {
		return nil
	}
	switch cmd.Selector() {
	case nvme.LogFirmware:
		return nvme.FirmwareLog()
	case nvme.LogErrors, nvme.LogReservations: // mandatory, and without entries
		return make([]byte, 512)
	case nvme.LogHealth:
		return t.node.Usage(c.subsystem.volume.ID).HealthLog()
	case nvme.LogANA:
		return nvme.ANALog(c.ana, c.anaChanges, cmd.GroupsOnly())
	case nvme.LogChangedNamespaces:
		page := nvme.NamespaceList(c.resized)
		c.resized = false
		return page
	}
	return nil
}
