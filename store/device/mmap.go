//go:build linux

package device

import (
	"os"
	"runtime/debug"
	"sync"

	"golang.org/x/sys/unix"
)

// mapping is a disk file on a file system in memory, mapped into this process: a write is a copy, without a system call per block. If the process
// dies, writes may be torn anywhere, even within 512 bytes. So it is used only for data that have checksums and can be made again: groups of the
// journal, and blocks that are in the journal as well.
type mapping struct {
	mu sync.RWMutex // read-locked to write, locked to unmap
	b  []byte       // nil: the file is not mapped
}

// open maps the first size bytes of f. If that fails, writes are only slower.
func (m *mapping) open(f *os.File, size int64) (err error) {
	m.b, err = unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	return err
}

// write copies blocks to their places. It returns false if a system call has to write them, which then reports the error: here a full memory or a
// truncated file causes a fault, not an error.
func (m *mapping) write(spans []Span) (ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.b == nil {
		return false
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		p := recover()
		if _, fault := p.(interface{ Addr() uintptr }); p != nil && !fault {
			panic(p)
		}
		ok = p == nil
	}()
	for i := range spans {
		at := m.b[spans[i].Off:]
		for _, block := range spans[i].Blocks {
			at = at[copy(at, block):]
		}
	}
	return true
}

// close unmaps the file.
func (m *mapping) close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.b
	if m.b = nil; b == nil {
		return nil
	}
	return unix.Munmap(b)
}
