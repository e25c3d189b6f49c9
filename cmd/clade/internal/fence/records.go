package fence

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"clade/cluster/local/datadir"
)

// A fenced host keeps its cache, and its driver may keep repeating old writes. Only a restart ends
// that. So 'on' records the volumes that this host may have used since its boot. A later 'on' does
// not readmit the host to them, and 'check' tells the watchdog script if the host has lost one.

// records is the directory of these records. It has to be emptied by a restart, as /run is.
type records string

// The suffixes of the files with a record and with a registration.
const recordSuffix, registrationSuffix = ".json", ".registration"

func (dir records) create() error { return os.MkdirAll(string(dir), 0o700) }

func (dir records) write(name string, record any) error {
	if err := dir.create(); err != nil {
		return err
	}
	return datadir.WriteJSON(filepath.Join(string(dir), name), record)
}

// readRecords returns the readable records of one kind, and an error for any others.
func readRecords[T any](dir records, suffix string) (all []T, _ error) {
	entries, err := os.ReadDir(string(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != suffix {
			continue
		}
		var r T
		if failed := datadir.ReadJSON(filepath.Join(string(dir), e.Name()), &r); failed != nil {
			err = errors.Join(err, failed)
		} else {
			all = append(all, r)
		}
	}
	return all, err
}
