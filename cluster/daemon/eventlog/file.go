package eventlog

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"clade/cluster/core/events"
	"clade/cluster/local/datadir"
	"clade/raid"
	"clade/store/device"
)

const (
	// reserveMiB is the free space that events leave to the Raft log, without which a node stops.
	reserveMiB = 32
	retryWrite = 5 * time.Second
)

// cursors says for each peer up to which position this node has fetched that peer's log.
type cursors map[raid.NodeID]int64

// line is one line of a file, in JSON: a record, or the cursors. Cursors follow the records that
// they cover, so a file that loses its end never claims more than it has.
type line struct {
	*events.Record
	Cursors cursors `json:"cursors,omitempty"`
}

// file is the writer of the event files. When the current file has enough records, it replaces the
// previous one.
type file struct {
	opt     *Options
	written int64   // position of the last record that was written
	cursors cursors // as written last
	count   int     // records in the current file
	size    int64   // of its complete lines
	torn    bool    // an incomplete write may follow them
}

// store is the goroutine that reads the files, and then appends to them.
func (l *Log) store() {
	f := file{opt: &l.opt}
	log := f.load()
	l.mu.Lock()
	l.log, l.cursors = log, maps.Clone(f.cursors)
	l.mu.Unlock()
	close(l.loaded)
	for open, failing := true, false; ; {
		l.mu.Lock()
		records, changed := l.drain()
		fetched := maps.Clone(l.cursors)
		l.mu.Unlock()
		err := f.append(records.After(f.written), fetched)
		if err != nil && !failing {
			l.opt.Log.Warn("events cannot be stored; they are kept in memory and on the other nodes", "err", err)
		}
		failing = err != nil
		l.storeErr.Store(&err)
		switch {
		case !open:
			return
		case failing:
			open = l.sleep(retryWrite, nil)
		default:
			open = l.sleep(batchPause, nil) && l.sleep(time.Hour, changed)
		}
	}
}

// load reads both files. It skips what it cannot read, and then forgets the cursors, so that the
// missing events are fetched from the other nodes.
func (f *file) load() *events.Log {
	log := events.NewLog(f.opt.keep)
	f.cursors = cursors{}
	err := errors.Join(f.read(datadir.OldEventsFile, log), f.read(datadir.EventsFile, log))
	if err != nil {
		f.opt.Log.Warn("some stored events cannot be read; fetching them from the other nodes", "err", err)
		f.cursors = cursors{}
	}
	f.written = log.Records().Last()
	return log
}

func (f *file) read(name string, log *events.Log) error {
	f.count, f.size, f.torn = 0, 0, false
	path := filepath.Join(f.opt.Dir, name)
	in, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // nothing was written
	var damage error
	for r := bufio.NewReader(in); ; {
		text, err := r.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			f.torn = len(text) > 0 // a power cut leaves an incomplete line, which is not damage
			return damage
		} else if err != nil {
			return err
		}
		f.size += int64(len(text))
		var x line
		switch err := json.Unmarshal(text, &x); {
		case err != nil:
			damage = fmt.Errorf("%s: %w", path, err)
		case x.Record != nil:
			log.Restore(*x.Record)
			f.count++
		case x.Cursors != nil:
			f.cursors = x.Cursors
		}
	}
}

// append makes records durable. Cursors alone are not worth a write.
func (f *file) append(records events.Records, fetched cursors) error {
	if len(records) == 0 {
		return nil
	}
	freeMiB := datadir.FreeMiB
	if f.opt.freeMiB != nil {
		freeMiB = f.opt.freeMiB
	}
	if free := freeMiB(f.opt.Dir); free >= 0 && free < reserveMiB {
		return fmt.Errorf("%s has less than %d MiB of free space", f.opt.Dir, reserveMiB)
	}
	path := filepath.Join(f.opt.Dir, datadir.EventsFile)
	if f.count >= f.opt.keep {
		err := os.Rename(path, filepath.Join(f.opt.Dir, datadir.OldEventsFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		f.count, f.size, f.torn, f.cursors = 0, 0, false, nil
	}
	text, err := f.encode(records, fetched)
	if err != nil {
		return err
	}
	if err := f.write(path, text); err != nil {
		return err
	}
	f.written, f.cursors, f.count = records.Last(), fetched, f.count+len(records)
	return nil
}

func (f *file) encode(records events.Records, fetched cursors) ([]byte, error) {
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	for i := range records {
		if err := out.Encode(&records[i]); err != nil {
			return nil, err
		}
	}
	if maps.Equal(f.cursors, fetched) {
		return text.Bytes(), nil
	}
	err := out.Encode(line{Cursors: fetched})
	return text.Bytes(), err
}

// write appends complete lines to the current file, after removing what a failed write has left.
func (f *file) write(path string, text []byte) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer out.Close() //nolint:errcheck // Sync reports the errors of writing
	size, err := out.Seek(0, io.SeekEnd)
	if err == nil && f.torn && size > f.size {
		size, err = f.size, out.Truncate(f.size)
	}
	if err != nil {
		return err
	}
	f.size, f.torn = size, true
	if _, err := out.Write(text); err != nil {
		return err
	}
	if err := out.Sync(); err != nil {
		return err
	}
	f.size, f.torn = size+int64(len(text)), false
	if size > 0 {
		return nil
	}
	return device.SyncDir(f.opt.Dir)
}

// StoreError returns why the last write to the files has failed, or nil.
func (l *Log) StoreError() error {
	if err := l.storeErr.Load(); err != nil {
		return *err
	}
	return nil
}
