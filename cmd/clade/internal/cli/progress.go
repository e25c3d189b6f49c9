package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// progressAfter is how long a transfer runs before it shows how far it is.
const progressAfter = 2 * time.Second

// SayIfSlow writes the line once progressAfter has passed, unless the function it returns was called before. After that
// function nothing more is written. It may be called several times, by any goroutine.
func SayIfSlow(w io.Writer, line string) (done func()) {
	said := make(chan struct{})
	timer := time.AfterFunc(progressAfter, func() {
		defer close(said)
		fmt.Fprintln(w, line)
	})
	return sync.OnceFunc(func() {
		if !timer.Stop() {
			<-said
		}
	})
}

// Progress shows how far a transfer is, on stderr, if it takes long.
type Progress struct {
	mu      sync.Mutex
	w       io.Writer
	shown   bool // allowed to show
	total   int64
	title   string
	done    int64
	started time.Time
	bar     *progressbar.ProgressBar
}

// NewProgress is for a transfer of total bytes. It shows nothing unless shown.
func NewProgress(w io.Writer, shown bool, title string, total int64) *Progress {
	return &Progress{w: w, shown: shown, total: total, title: title, started: time.Now()}
}

// AtOnce shows the bar without waiting whether it takes long.
func (p *Progress) AtOnce() *Progress {
	p.started = time.Time{}
	return p
}

// NewRegionProgress is for what is counted in regions of a disk or a volume.
func NewRegionProgress(w io.Writer, title string) *Progress {
	return NewProgress(w, IsTerminal(w), title, 0)
}

// Add counts bytes that are done. Any goroutine may call it.
func (p *Progress) Add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done += int64(n)
	p.show()
}

// Count returns how many are done.
func (p *Progress) Count() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}

// SetRegions says how many regions, of 1 MiB each, are done.
func (p *Progress) SetRegions(done, total uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done, p.total = int64(done)<<20, int64(total)<<20
	p.show()
}

func (p *Progress) show() {
	if !p.shown || (p.bar == nil && time.Since(p.started) < progressAfter) {
		return
	}
	if p.bar == nil {
		p.bar = progressbar.NewOptions64(p.total, progressbar.OptionSetWriter(p.w), progressbar.OptionSetDescription(p.title),
			progressbar.OptionShowBytes(true), progressbar.OptionSetPredictTime(true), progressbar.OptionSetElapsedTime(true),
			progressbar.OptionThrottle(200*time.Millisecond), progressbar.OptionClearOnFinish(), progressbar.OptionSetWidth(24))
	}
	_ = p.bar.Set64(p.done) // a bar that cannot be drawn is no reason to stop
}

// Finish removes the bar.
func (p *Progress) Finish() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Clear()
	}
}

// IsTerminal reports whether a person is at the other end of a standard stream.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
