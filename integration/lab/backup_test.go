package lab

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/integration/wait"
)

// backupLab is a lab with agents and a repository. Its volume begins with random data.
type backupLab struct {
	*Lab
	t     testing.TB
	host  *Host
	asked string // the node that gets the commands
	data  []byte
}

func newBackupLab(t testing.TB, dataBytes uint64) *backupLab {
	dir := t.TempDir()
	l := &backupLab{Lab: newLab(t, Spec{SizeBytes: 2 * dataBytes}), t: t, asked: "n1", data: make([]byte, dataBytes)}
	l.host = openHost(t, l.Lab)
	must(t, l.StartBackupAgents())
	_, _ = rand.NewChaCha8([32]byte{}).Read(l.data)
	must(t, clientOf(t, l.host, l.Lab, 1).WriteAt(within(t, ample), l.data, 0))
	l.clade("backup repository add nas " + filepath.Join(dir, "nas") + " --key-file " + filepath.Join(dir, "key"))
	return l
}

func (l *backupLab) try(line string) (string, error) {
	return l.Run(within(l.t, ample), 0, append(strings.Fields(line), l.via(l.asked)...))
}

func (l *backupLab) clade(line string) {
	l.t.Helper()
	_, err := l.try(line)
	must(l.t, err)
}

func (l *backupLab) awaitSeries(what string, done func(api.BackupSeries) bool) (x api.BackupSeries) {
	l.t.Helper()
	wait.Until(l.t, what, func() bool {
		var shown struct{ Series []api.BackupSeries }
		out, err := l.try("backup schedule --json")
		if err != nil || json.Unmarshal([]byte(out), &shown) != nil {
			return false
		}
		x = shown.Series[0]
		return done(x)
	})
	return x
}

// The node that dies runs the backup, and also owns the volume.
func TestScheduledBackupsSurviveANodesDeath(t *testing.T) {
	l := newBackupLab(t, 8*mib)
	l.clade("backup repository set nas --mbps 0.05")
	l.clade("backup schedule e7.1 --monthly 1")
	victim := l.awaitSeries("a run", func(x api.BackupSeries) bool { return x.Running != nil }).Running.Node
	wait.Until(t, "its snapshot", func() bool {
		out, _ := l.try("snapshot list e7.1")
		return strings.Contains(out, "backup-")
	})
	if owner(t, l.Lab, 1) != victim {
		handOff(t, l.Lab, victim)
	}
	must(t, clientOf(t, l.host, l.Lab, 1).WriteAt(within(t, ample), make([]byte, mib), 0))
	l.clade("backup repository set nas --mbps 0")
	if victim == l.asked {
		l.asked = "n2"
	}
	must(t, l.Do(FaultKillAll, victim))
	l.awaitSeries("the backup", func(x api.BackupSeries) bool { return x.Backups == 1 })

	must(t, l.Do(FaultRestart, victim))
	healthyAgain(t, l.Lab)
	l.clade("backup restore vol1 restored")
	got := make([]byte, len(l.data))
	must(t, clientOf(t, l.host, l.Lab, 2).ReadAt(within(t, ample), got, 0))
	if !bytes.Equal(got, l.data) {
		t.Error("the backup is not the snapshot that the first run has taken")
	}
}

// BenchmarkLatencyDuringABackup reports the latency of a host's 4 KiB reads, and how fast the
// volume is backed up and restored meanwhile.
func BenchmarkLatencyDuringABackup(b *testing.B) {
	const size = 512 * mib
	l := newBackupLab(b, size)
	l.clade("snapshot create e7.1 first") // the handoff for the first snapshot is not measured
	phases := [][2]string{{"idle"}, {"backup", "backup create e7.1"}, {"restore", "backup restore vol1 new"}}
	for _, phase := range phases {
		name, command := phase[0], phase[1]
		began := time.Now()
		us, err := l.LightLoad(b.Context(), 1, size, 5*time.Millisecond, func() error {
			if command == "" {
				time.Sleep(5 * time.Second)
				return nil
			}
			_, err := l.try(command)
			b.ReportMetric(size/1e6/time.Since(began).Seconds(), name+"-MB/s")
			return err
		})
		must(b, err)
		slices.Sort(us)
		b.ReportMetric(us[len(us)/2], name+"-p50-us")
		b.ReportMetric(us[len(us)*99/100], name+"-p99-us")
	}
}
