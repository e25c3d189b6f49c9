package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"clade/cluster/core/alerts"
	"clade/cluster/local/datadir"
)

// files keeps the book and the stamp in the data directory. A node does without either: the other
// nodes have copies of the book, and stamps of their own.
type files struct {
	dir string
	log *slog.Logger

	changes uint64       // of the stored book
	stamp   alerts.Stamp // as stored
	failing bool
}

func (f *files) load() (book alerts.Book, stamp alerts.Stamp) {
	err := datadir.ReadJSON(filepath.Join(f.dir, datadir.AlertsFile), &book)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("the stored alerts cannot be read; some may be sent again", "err", err)
		book = alerts.Book{}
	}
	if datadir.ReadJSON(filepath.Join(f.dir, datadir.ServedFile), &f.stamp) != nil {
		f.stamp = alerts.Stamp{}
	}
	return book, f.stamp
}

func (f *files) storeBook(book *alerts.Book, changes uint64) {
	if changes == f.changes || (len(book.Alerts)+len(book.Nodes) == 0 && book.Mute.Version == 0) {
		return
	}
	if f.succeeds(datadir.WriteJSON(filepath.Join(f.dir, datadir.AlertsFile), book)) {
		f.changes = changes
	}
}

// storeStamp spares the system disk: it writes only if an alert could be sent, and never flushes.
// A stamp that a power cut loses only makes the outage seem some seconds longer.
func (f *files) storeStamp(stamp alerts.Stamp, inUse bool) {
	path := filepath.Join(f.dir, datadir.ServedFile)
	agedMs := max(stamp.ServedMs-f.stamp.ServedMs, f.stamp.ServedMs-stamp.ServedMs)
	switch {
	case agedMs*1e6 < alerts.StampEveryNs && stamp.Stopped == f.stamp.Stopped && stamp.SiteOff == f.stamp.SiteOff:
	case inUse:
		if f.succeeds(overwrite(path, stamp)) {
			f.stamp = stamp
		}
	case f.stamp.ServedMs != 0: // an old stamp would later look like a long outage
		_ = os.Remove(path)
		f.stamp = alerts.Stamp{}
	}
}

// overwrite writes in place and with a fixed length, so that no crash leaves an empty file.
func overwrite(path string, stamp alerts.Stamp) error {
	raw, err := json.Marshal(stamp)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "%-63s\n", raw)
	return errors.Join(err, file.Close())
}

func (f *files) succeeds(err error) bool {
	if err != nil && !f.failing {
		f.log.Warn("the state of alerts cannot be stored; retrying", "err", err)
	}
	f.failing = err != nil
	return err == nil
}
