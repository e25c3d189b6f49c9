//go:build linux

package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// withoutDryRun lists the commands that have no --dry-run, by the reason.
var withoutDryRun = map[string][]string{
	"it only reads, or writes the output file that it is given": {"df", "events", "status", "top", "check", "support",
		"version", "generate", "completion", "config", "state export", "upgrade status", "disk candidates",
		"group snapshots", "snapshot send", "volume clients", "backup verify", "replication manifests",
		"backup connect", "alert test",
		"replication status", "replication verify", "host check", "host devices", "initiator discover",
		"initiator identify", "initiator read"},
	"it only creates, extends or repairs": {"disk attach", "group add", "group clone", "group create", "group snapshot",
		"shelf add", "snapshot create", "snapshot export", "snapshot keep", "volume clone",
		"volume scrub", "volume widen", "backup create", "backup repository resume",
		"peer add", "peer invite", "peer resume", "replication start", "replication sync", "node invite",
		"node rekey", "token create", "site on", "host connect", "backup repository check", "backup acknowledge"},
	"it changes a setting that can be changed back": {"disk set", "jumbo-frames", "migration", "rebalance off",
		"volume auto-defragment", "alert set", "alert mute",
		"shelf auto", "volume default-access", "volume default-class", "volume domain", "volume label",
		"volume strict", "volume default-strict", "volume protect", "volume trash",
		"volume limit", "volume rename", "peer set", "node set", "rack prefer", "handoff"},
	"it serves another program": {"serve", "csi", "fence", "backup agent", "initiator nbd", "host follow",
		"host server", "libvirt", "proxmox"},
	"it tests a scratch volume or cluster": {"bench", "initiator conformance", "initiator probe", "lab"},
}

// A command that can destroy data, access or configuration needs --dry-run.
func TestEveryCommandHasADryRunOrAReason(t *testing.T) {
	exempt := map[string]bool{}
	for _, names := range withoutDryRun {
		for _, name := range names {
			exempt["clade "+name] = true
		}
	}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		switch path := cmd.CommandPath(); {
		case cmd.Flags().Lookup("dry-run") != nil, cmd.Name() == "list", cmd.Name() == "show":
		case exempt[path]:
			delete(exempt, path)
			return
		case cmd.Runnable() && !cmd.HasSubCommands():
			t.Errorf("%s: give it --dry-run, or add it to withoutDryRun", path)
		}
		for _, c := range cmd.Commands() {
			visit(c)
		}
	}
	visit(newRootCommand())
	for path := range exempt {
		t.Errorf("remove %q from withoutDryRun", path)
	}
}

func TestDryRunsNameWhatTheyWouldDestroy(t *testing.T) {
	t.Parallel()
	s := threeDisks(t)
	data := bytes.Repeat([]byte("precious"), 4<<20)
	s.check(os.WriteFile(s.work+"/used", data, 0o600))
	s.expect("n1", "disk add $WORK/used --force --dry-run", "destroys")
	for _, command := range []string{"init", "join $TOKEN"} {
		s.expect("new", command+newNode+"$WORK/used,$WORK/new.img --force --dry-run", "destroys")
	}
	if readText(t, s.work+"/used") != string(data) {
		t.Error("a dry run has written to the disk")
	}
	files, err := os.ReadDir(s.work)
	s.check(err)
	for _, file := range files {
		if strings.HasPrefix(file.Name(), "new") {
			t.Errorf("a dry run has created %s", file.Name())
		}
	}
	running("n1", "volume create db --size 4MiB --thin", "snapshot create db a", "snapshot create db b",
		"snapshot schedule db --daily 1 --dry-run", "group create vm db", "group schedule vm --daily 1 --dry-run")(s)
	s.expect("n1", "snapshot schedule db", "no schedule")
	s.expect("n1", "group schedule vm", "no schedule")
	s.expect("n1", "snapshot receive db --keep 2 --dry-run", "deletes: a.")
}
