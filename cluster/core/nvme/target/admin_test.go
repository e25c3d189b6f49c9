package target_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

// Offsets in a command.
const namespaceAt, dataBytesAt = 4, 32

func changed(c nvme.Command, offset int, value byte) nvme.Command {
	c[offset] = value
	return c
}

func getFeature(feature uint8, argument uint32) nvme.Command {
	return changed(nvme.NewSetFeatures(feature, argument), 0, nvme.OpGetFeatures)
}

func TestInvalidAdminCommands(t *testing.T) {
	identify, health := nvme.NewIdentify(nvme.IdentifyNamespace), nvme.NewGetLog(nvme.LogHealth, 0, 512)
	hostID := func(extended uint32, length byte) nvme.Command {
		return changed(getFeature(nvme.FeatureHostID, extended), dataBytesAt, length)
	}
	for name, c := range map[string]struct {
		command nvme.Command
		want    nvme.Status
	}{
		"an unknown opcode":            {nvme.NewCommand(0x10), nvme.InvalidOpcode},
		"authentication without a key": {nvme.NewAuth(nvme.FabricsAuthReceive, 64), nvme.SequenceError},
		"a read-only property":         {nvme.NewSetProperty(nvme.PropertyVersion, 0), nvme.InvalidField},
		"a short Identify":             {changed(identify, dataBytesAt+1, 1), nvme.InvalidDataLength},
		"an unknown structure":         {nvme.NewIdentify(0x10), nvme.InvalidField},
		"another namespace":            {changed(identify, namespaceAt, 2), nvme.InvalidNamespace},
		"a log with two lengths":       {changed(health, dataBytesAt, 4), nvme.InvalidDataLength},
		"an offset beyond the log":     {nvme.NewGetLog(nvme.LogHealth, 516, 4), nvme.InvalidField},
		"the discovery log":            {nvme.NewGetLog(nvme.LogDiscovery, 0, 1024), nvme.InvalidLogPage},
		"an unknown feature":           {getFeature(0x7F, 0), nvme.InvalidField},
		"a new keep-alive timeout":     {nvme.NewSetFeatures(nvme.FeatureKeepAlive, 0), nvme.InvalidField},
		"a host ID of 64 bits":         {hostID(0, 16), nvme.InvalidField},
		"no space for the host ID":     {hostID(1, 8), nvme.InvalidField},
	} {
		t.Run(name, func(t *testing.T) {
			p := newWorld(t).connect(web2, 0, 0)
			p.admin.expect(p.admin.send(c.command, nil), c.want)
			p.io.expect(p.sendRead(), nil)
		})
	}
}

func TestADiscoveryControllerHasNoVolume(t *testing.T) {
	l := newWorld(t).discover(web1, hostAddress)
	l.expect(l.send(nvme.NewIdentify(nvme.IdentifyNamespace), nil), nvme.InvalidField)
	l.expect(l.send(nvme.NewGetLog(nvme.LogHealth, 0, 512), nil), nvme.InvalidLogPage)
	serial := nvme.SerialIn(l.must(nvme.NewIdentify(nvme.IdentifyController)))
	same(t, serial, hex.EncodeToString([]byte{0xC1, 0xAD, 0xE0, 7: 0})) // from the cluster's ID
}

func TestIdentifyDescribesTheVolume(t *testing.T) {
	w, p := granted(t)
	controller := nvme.Controller{ID: p.ioConnect.Controller, Subsystem: w.NQN(web1), Serial: "test", Discard: true,
		Reservations: true}
	namespace := nvme.Namespace{GUID: target.NGUID(w.Volume.Origin, w.Volume.ID)}
	for name, c := range map[string]struct {
		command nvme.Command
		want    []byte
	}{
		"controller":  {nvme.NewIdentify(nvme.IdentifyController), controller.Data()},
		"limits":      {nvme.NewIdentify(nvme.IdentifyLimits), controller.Limits()},
		"descriptors": {nvme.NewIdentify(nvme.IdentifyDescriptors), namespace.Descriptors()},
		"namespaces after the first": {changed(nvme.NewIdentify(nvme.IdentifyActive), namespaceAt, 1),
			nvme.NamespaceList(false)},
	} {
		if !bytes.Equal(p.admin.must(c.command), c.want) {
			t.Errorf("wrong answer about the %s", name)
		}
	}
}

func TestResultsOfAdminCommands(t *testing.T) {
	const lower = 1 << 20
	for name, c := range map[string]struct {
		command nvme.Command
		want    uint64
	}{
		"Abort aborts nothing":             {nvme.NewCommand(nvme.OpAbort), 1},
		"the keep-alive timeout":           {getFeature(nvme.FeatureKeepAlive, 0), 60_000},
		"the lower temperature threshold":  {getFeature(nvme.FeatureTemperature, lower), lower},
		"arbitration ignores the argument": {getFeature(nvme.FeatureArbitration, lower), 7},
		"queues ignore the argument":       {getFeature(nvme.FeatureQueues, 0xFFFF), 0},
	} {
		t.Run(name, func(t *testing.T) {
			result, _, err := newWorld(t).connect(web2, 0, 0).admin.exchange(c.command, nil)
			same(t, err, nil)
			same(t, result, c.want)
		})
	}
}

func (p *path) configure(value uint32) { p.admin.must(nvme.NewSetProperty(nvme.PropertyConfig, value)) }

func TestOnlyAnEnabledControllerWorks(t *testing.T) {
	w, p := granted(t)
	p.configure(nvme.ConfigEnable)
	p.io.expect(p.sendWrite(2), nil)
	p.configure(0)
	p.admin.expect(p.admin.send(anaCommand(), nil), nvme.SequenceError)
	w.dial(0).login(p.ioConnect, web1.Key, nvme.ConnectBusy)
}

func TestOnlyAShutdownAfterIOCountsAsADisconnect(t *testing.T) {
	w := newWorld(t)
	w.Volume.Attachments[0].HostName = "web1"
	w.Publish()
	expect := func(hosts ...string) {
		t.Helper()
		same(t, slices.Equal(w.Nodes[0].TakeShutdowns()[w.Volume.ID], hosts), true)
	}
	const shutdown = nvme.ConfigEnable | 1<<14
	w.enable(w.dial(0), w.adminConnect(web1), web1.Key).configure(shutdown)
	expect()
	w.connect(web1, 0, 0).configure(0) // a reset
	expect()
	for listener := range 2 {
		w.connect(web1, 0, listener).configure(shutdown)
	}
	expect("web1")
}
