package lab

import (
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/aoe/initiator"
)

var restoreMiB = flag.Uint64("restore.mib", 1024, "the data of BenchmarkRestore")

// directoryAsS3 serves a directory as a read-only bucket. A real server would take CPU time from
// the nodes.
func directoryAsS3(dir string, latency time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(latency)
		query := r.URL.Query()
		switch {
		case query.Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult>")
			_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error {
				info, err := os.Stat(dir + "/" + name)
				if err == nil && !info.IsDir() && strings.HasPrefix(name, query.Get("prefix")) {
					fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, info.Size())
				}
				return err
			})
			fmt.Fprint(w, "</ListBucketResult>")
		case len(query) > 0:
			w.WriteHeader(http.StatusNotImplemented)
		default:
			http.StripPrefix("/bucket", http.FileServer(http.Dir(dir))).ServeHTTP(w, r)
		}
	}
}

// BenchmarkRestore compares, by turns, a host that writes random data to a new thin 2+1 volume with
// whole restore commands for the same data, with and without 50 ms of latency to S3. It reports
// medians. Run it with -benchtime 3x.
func BenchmarkRestore(b *testing.B) {
	size := *restoreMiB * mib
	l := newLab(b, Spec{Slots: -1, DiskBytes: 2*size + 2048*mib})
	c, host := newS3Console(b, l), openHost(b, l)
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	samples := map[string][]float64{}
	measure := func(unit string, work func()) {
		time.Sleep(2 * time.Second) // transfers yield to a host that was active a second ago
		began := time.Now()
		work()
		samples[unit] = append(samples[unit], float64(size)/1e6/time.Since(began).Seconds())
	}
	restore := func(latency time.Duration) {
		cmd, out := c.start(l, "exec clade backup restore db --from s3://bucket --key-file key --region x "+
			"--credentials s3.env --endpoint "+c.serve(directoryAsS3(c.dir+"/nas", latency)))
		if err := cmd.Wait(); err != nil {
			b.Fatal(err, out)
		}
		cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		samples["command-cpu-s"] = append(samples["command-cpu-s"], cpu.Seconds())
	}
	const deleteVolume = "clade volume delete db --yes --force"
	for turn := 1; b.Loop(); turn++ {
		c.run(l, fmt.Sprintf("clade volume create db --thin --layout 2+1 --slot %d --size %dB", 100+turn, size))
		measure("host-MB/s", func() {
			use(b, host, fmt.Sprint("e7.", 100+turn), func(x *initiator.Client) error {
				return x.WriteAt(b.Context(), data, 0)
			})
		})
		if turn == 1 {
			c.run(l, "clade backup repository add nas $PWD/nas --key-file key; clade backup create db")
		}
		c.run(l, deleteVolume)
		measure("restore-MB/s", func() { restore(0) })
		c.run(l, deleteVolume)
		measure("restore-50ms-MB/s", func() { restore(50 * time.Millisecond) })
		c.run(l, deleteVolume)
	}
	median := func(unit string) float64 { return slices.Sorted(slices.Values(samples[unit]))[len(samples[unit])/2] }
	for unit := range samples {
		b.ReportMetric(median(unit), unit)
	}
	b.ReportMetric(median("restore-MB/s")/median("host-MB/s"), "restore/host")
	b.ReportMetric(median("restore-50ms-MB/s")/median("restore-MB/s"), "50ms/restore")
}
