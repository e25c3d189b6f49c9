package recovery

import (
	"bufio"
	"io"
	"os"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
)

// diskHeadBytes is as much of a device as store.IsDisk looks at.
const diskHeadBytes = 8192

// readStateFile reads a file of `clade state export`. It checks the first bytes before it reads
// the rest, because the path may name a whole disk by mistake.
func readStateFile(path string) ([]byte, error) {
	const next = "name a file that clade state export has written"
	f, err := os.Open(path)
	if err != nil {
		return nil, refusal.New(next, "--state: %v", err)
	}
	defer f.Close() //nolint:errcheck // nothing was written
	in := bufio.NewReaderSize(f, diskHeadBytes)
	head, _ := in.Peek(diskHeadBytes) // a short file is judged by what it has
	switch {
	case membership.IsBackup(head):
	case len(head) == diskHeadBytes && store.IsDisk(head):
		return nil, refusal.New("use --disk instead: "+refusal.Command("recover", "--disk", path),
			"--state: %s is a Clade disk, not a metadata backup", path)
	default:
		return nil, refusal.New(next, "--state: %s is not a metadata backup", path)
	}
	raw, err := io.ReadAll(io.LimitReader(in, recoverFrameMax+1))
	if err != nil {
		return nil, refusal.New(next, "--state: %v", err)
	}
	if len(raw) > recoverFrameMax {
		return nil, refusal.New(next, "--state: %s is larger than %d MiB", path, recoverFrameMax>>20)
	}
	return raw, nil
}
