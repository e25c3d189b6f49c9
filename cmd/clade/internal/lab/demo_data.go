//go:build linux

package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"clade/aoe/initiator"
	"clade/cmd/clade/internal/chunks"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
	"clade/integration/story"
)

// makeImage makes an ext4 image of real files.
func (d *demo) makeImage() error {
	d.image = filepath.Join(d.dir, "image")
	tree := filepath.Join(d.dir, "tree")
	if err := os.Mkdir(tree, 0o755); err != nil {
		return err
	}
	from, err := copyFiles(tree)
	if err != nil {
		return err
	}
	if err := fillFile(filepath.Join(tree, "noise"), demoImageBytes*5/8); err != nil {
		return err
	}
	out, err := d.tool("mkfs.ext4", "-q", "-d", tree, d.image, fmt.Sprintf("%dk", demoImageBytes>>10))
	if err != nil {
		return fmt.Errorf("mkfs.ext4: %w\n%s", err, out)
	}
	f, err := os.Open(d.image)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return err
	}
	copy(d.sum[:], h.Sum(nil))
	d.Say("the data to write is an ext4 file system of %s, with files from %s", sizeText(demoImageBytes), from)
	return os.RemoveAll(tree)
}

// copyFiles copies the sources and documents of this checkout, or, somewhere else, of the machine's documentation. It
// returns where they are from.
func copyFiles(to string) (string, error) {
	from, keep := "/usr/share/doc", func(name string) bool { return true }
	if mod, err := os.ReadFile("go.mod"); err == nil && strings.HasPrefix(string(mod), "module clade") {
		from, keep = ".", func(name string) bool {
			ext := filepath.Ext(name)
			return ext == ".go" || ext == ".md" || name == "Makefile"
		}
	}
	const filesMax, bytesMax = 2000, demoImageBytes / 8
	files, bytes := 0, int64(0)
	err := filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return nil // it vanished, or is not for us
		case files >= filesMax || bytes >= bytesMax:
			return fs.SkipAll
		case e.IsDir() && path != from && strings.HasPrefix(e.Name(), "."):
			return fs.SkipDir
		case !e.Type().IsRegular() || !keep(e.Name()):
			return nil
		}
		data, err := os.ReadFile(path)
		if err != nil || len(data) > 1<<20 {
			return nil // it vanished, or is too large to be worth it
		}
		target := filepath.Join(to, path)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		files, bytes = files+1, bytes+int64(len(data))
		return os.WriteFile(target, data, 0o644)
	})
	if from == "." {
		from = "this checkout"
	}
	return from, err
}

// fillFile writes random bytes, which cannot be right by chance or compression.
func fillFile(path string, bytes int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte{7}), bytes)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

// newBar shows at once how many bytes are done.
func (d *demo) newBar(title string, total int64) *cli.Progress {
	return cli.NewProgress(os.Stderr, d.bar, "          "+title, total).AtOnce()
}

// client starts an initiator and warms it up.
func (d *demo) client() (*initiator.Client, error) {
	c, err := d.host.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: d.shelf(), Slot: demoSlot})
	if err != nil {
		return nil, err
	}
	scratch := make([]byte, 4096)
	for range lab.WarmUpWrites {
		if err := c.WriteAt(d.Ctx, scratch, demoVolumeBytes-4<<20); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return c, nil
}

// stallGauge measures concurrent writes: the longest time in which none was answered, and the longest time that one took.
type stallGauge struct {
	mu           sync.Mutex
	last         time.Time // of an answer
	gap, longest time.Duration
	done         int64
}

// answered notes a write that began at from; true once, when half of the image is written.
func (g *stallGauge) answered(from time.Time, n int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	g.gap = max(g.gap, now.Sub(g.last))
	g.longest = max(g.longest, now.Sub(from))
	g.last = now
	before := g.done
	g.done += int64(n)
	return before < demoImageBytes/2 && g.done >= demoImageBytes/2
}

// writeWithDeath writes the image, and kills the node that serves the volume when half of it is written.
func (d *demo) writeWithDeath() (err error) {
	c, err := d.client()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	f, err := os.Open(d.image)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	node, err := d.Owner()
	if err != nil {
		return err
	}
	var gauge stallGauge
	half := make(chan struct{})
	killed := make(chan error, 1)
	go func() {
		select {
		case <-half:
			d.Say("half of the data is written: %s of %s, which serves the volume", d.Kill, node)
			killed <- d.Site.Do(lab.FaultKill, node)
		case <-d.Ctx.Done():
			killed <- d.Ctx.Err()
		}
	}()
	bar := d.newBar("writing", demoImageBytes)
	began := time.Now()
	gauge.last = began
	write := func(ctx context.Context, off int64, p []byte) error {
		if _, err := f.ReadAt(p, off); err != nil {
			return err
		}
		from := time.Now()
		if err := c.WriteAt(ctx, p, off); err != nil {
			return err
		}
		if gauge.answered(from, len(p)) {
			close(half)
		}
		bar.Add(len(p))
		return nil
	}
	err = chunks.Each(d.Ctx, 0, demoImageBytes, demoChunkBytes, demoDepth, write)
	if err == nil {
		err = <-killed
	}
	if err != nil {
		return err
	}
	took := time.Since(began)
	d.Say("%s written in %.1f s (%.0f MB/s); I/O stalled for %s, slowest write %s",
		sizeText(demoImageBytes), took.Seconds(),
		demoImageBytes/1e6/took.Seconds(), story.InMs(gauge.gap), story.InMs(gauge.longest))
	d.Time("stall: "+d.Kill+" while writing",
		fmt.Sprintf("%s (slowest write: %s)", story.InMs(gauge.gap), story.InMs(gauge.longest)),
		d.KillLimit, gauge.gap < d.KillLimit)
	return d.ComeBack(node)
}

// readBack kills another node for good and reads everything from the rest.
func (d *demo) readBack() (err error) {
	node, err := d.Owner()
	if err != nil {
		return err
	}
	if err := d.Site.Do(lab.FaultKill, node); err != nil {
		return err
	}
	d.dead = node
	d.Say("%s of %s; it stays dead while everything is read back from the other two", d.Kill, node)
	for _, p := range d.probes.Probers {
		if err := p.Close(); err != nil {
			return err
		}
	}
	c, err := d.host.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: d.shelf(), Slot: demoSlot})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	back := filepath.Join(d.dir, "back")
	f, err := os.Create(back)
	if err != nil {
		return err
	}
	bar := d.newBar("reading", demoImageBytes)
	h := sha256.New()
	began := time.Now()
	read := func(ctx context.Context, off, n int64) ([]byte, error) {
		p := make([]byte, n)
		return p, c.ReadAt(ctx, p, off)
	}
	err = chunks.Ordered(d.Ctx, 0, demoImageBytes, demoChunkBytes, demoDepth, read, func(p []byte) error {
		bar.Add(len(p))
		_, _ = h.Write(p) // a hash takes everything
		_, err := f.Write(p)
		return err
	})
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	took := time.Since(began)
	same := [sha256.Size]byte(h.Sum(nil)) == d.sum
	d.Say("%s read in %.1f s (%.0f MB/s)", sizeText(demoImageBytes), took.Seconds(), demoImageBytes/1e6/took.Seconds())
	d.Check("SHA-256 of the data read", fmt.Sprintf("%x...", h.Sum(nil)[:4]), fmt.Sprintf("%x...", d.sum[:4]), same)
	verdict := "clean"
	out, err := d.tool("e2fsck", "-fn", back)
	if err != nil {
		verdict = "errors: see above"
		d.Say("e2fsck: %v\n%s", err, out)
	}
	d.Check("file system check (e2fsck)", verdict, "clean", err == nil)
	return nil
}

// lookTool finds a program, also where root's programs are: these are not in everybody's PATH.
func lookTool(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err == nil {
		return path, nil
	}
	for _, dir := range []string{"/usr/sbin", "/sbin"} {
		if path, serr := exec.LookPath(filepath.Join(dir, name)); serr == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed: it is part of the package e2fsprogs: %w", name, err)
}
