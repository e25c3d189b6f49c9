package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/host/nvmehost"
)

const (
	rowTransfers = "transfers"

	tableTransfers = "Filling a new thin volume"
	figOfStream    = "as a share of the host's stream" + withRange

	transferStream  = "a host's stream over NVMe/TCP"
	transferImport  = "volume import"
	transferRestore = "backup restore"
	transferReceive = "snapshot send into receive"
	transferFlatten = "volume flatten"
)

// transferKinds begins with the reference of the others.
var transferKinds = []string{transferStream, transferImport, transferRestore, transferReceive, transferFlatten}

func transferGoals(r *record) (goals []goal) {
	for _, kind := range []string{transferImport, transferRestore} {
		goals = append(goals, atLeast(0.9, r.get(tableTransfers, kind, figOfStream), "x",
			kind+", relative to a host's stream"))
	}
	return goals
}

// transferSite is a cluster with a template, its backup, and a host.
type transferSite struct {
	*site
	image string
	host  nvmehost.Options
}

func (b *bencher) measureTransfers(ctx context.Context, sites []*site) error {
	var sides []*transferSite
	for _, s := range sites {
		host, err := s.lab.AddNVMeHost(ctx, "writer")
		repository := filepath.Join(s.lab.Spec.Dir, "repository")
		if err = errors.Join(err, os.Mkdir(repository, 0o755),
			s.operate(ctx, "backup", "repository", "add", "local", repository, "--yes",
				"--key-file", repository+".key"),
			s.operate(ctx, "backup", "create", "template")); err != nil {
			return err
		}
		sides = append(sides, &transferSite{s, b.imagePath(), host})
	}
	defer b.moveToFront(tableTransfers)
	for round := range b.rounds {
		var streamMBps float64
		for _, kind := range transferKinds {
			rates, err := measureByTurns(round, sides, func(s *transferSite) (float64, error) {
				return b.measureTransfer(ctx, s, kind, round)
			})
			if err != nil {
				return fmt.Errorf("%s: %w", kind, err)
			}
			if kind == transferStream {
				streamMBps = rates.current
			}
			b.add(tableTransfers, kind, figMBps, rates.current)
			b.add(tableTransfers, kind, figOfStream, rates.current/streamMBps)
			b.add(tableTransfers, kind, figOverOld, rates.current/rates.baseline)
		}
	}
	return nil
}

// measureTransfer returns the rate of a whole command, in MB/s. The rounds use the nodes in turn,
// because the volume's owner gets the data with one hop fewer.
func (b *bencher) measureTransfer(ctx context.Context, s *transferSite, kind string, round int) (float64, error) {
	const name = "filled"
	binary, dir := s.lab.Spec.Binary, s.lab.DataDir(s.lab.Nodes[round%len(s.lab.Nodes)].Name)
	run := func(args ...string) error {
		_, err := command(ctx, binary, append(args, "--dir", dir)...)
		return err
	}
	var err error
	switch kind {
	case transferStream:
		size := fmt.Sprint(b.setup.sizeMiB, "MiB")
		err = run("volume", "create", name, "--thin", "--size", size, "--attach", "writer")
	case transferFlatten:
		err = run("volume", "clone", templateSnapshot, name)
	}
	if err != nil {
		return 0, err
	}
	s.awaitWriteback(ctx)
	seconds, written, flushes := cpuTime(s.pids), s.writtenBytes(), s.journalWrites(ctx)
	began := time.Now()
	switch kind {
	case transferStream:
		err = s.stream(ctx, b.setup.sizeMiB)
	case transferImport:
		err = run("volume", "import", s.image, name)
	case transferRestore:
		err = run("backup", "restore", "template", name, "--yes")
	case transferReceive:
		const pipe = `"$0" snapshot send "$2" --dir "$1" | "$0" snapshot receive "$3" --dir "$1"`
		_, err = command(ctx, "sh", "-c", pipe, binary, dir, templateSnapshot, name)
	case transferFlatten:
		err = run("volume", "flatten", name)
	}
	rate := float64(b.setup.sizeMiB*mib) / 1e6 / time.Since(began).Seconds()
	if err != nil {
		return 0, err
	}
	b.tell("%-20s %-32s %5.0f MB/s", s.row, kind, rate)
	s.awaitWriteback(ctx)
	sizeMiB := float64(b.setup.sizeMiB)
	b.add(kind, s.row, figMBps, rate)
	b.add(kind, s.row, "nodes' CPU ms per MiB", (cpuTime(s.pids)-seconds)*1e3/sizeMiB)
	b.add(kind, s.row, figWrittenInAll, (s.writtenBytes()-written)/(sizeMiB*mib))
	b.add(kind, s.row, "journal writes per MiB", (s.journalWrites(ctx)-flushes)/sizeMiB)
	return rate, run("volume", "delete", name, "--force", "--yes")
}

// stream writes the image to the host's only volume, with four requests of 1 MiB in flight.
func (s *transferSite) stream(ctx context.Context, sizeMiB uint64) error {
	image, err := os.Open(s.image)
	if err != nil {
		return err
	}
	defer image.Close() //nolint:errcheck // it was only read
	volumes, err := connectToAll(ctx, s.host, s.lab.NVMeAddrs()[0])
	if err != nil || len(volumes) != 1 {
		return errors.Join(err, fmt.Errorf("the host has found %d volumes", len(volumes)))
	}
	defer volumes[0].Close()
	const depth = 4
	buffers := make(chan []byte, depth)
	for range depth {
		buffers <- make([]byte, mib)
	}
	var writes errgroup.Group
	for offset := uint64(0); offset < sizeMiB*mib && err == nil; offset += mib {
		data := <-buffers
		_, err = image.ReadAt(data, int64(offset))
		writes.Go(func() error {
			defer func() { buffers <- data }()
			return volumes[0].Write(ctx, offset, data)
		})
	}
	return errors.Join(err, writes.Wait())
}
