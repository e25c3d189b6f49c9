// Replay repeats histories of commands with the release that it is built from. It ends with the first difference.
package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"clade/membership"
)

func main() {
	n, err := replay(bufio.NewReader(os.Stdin))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Printf("%d commands\n", n)
}

func replay(from io.Reader) (n int, err error) {
	in, s := json.NewDecoder(from), &membership.State{}
	for ; ; n++ {
		var x struct {
			Seed, Index            uint64
			OK                     bool
			Command, Sum, Snapshot []byte
		}
		if err := in.Decode(&x); errors.Is(err, io.EOF) {
			return n, nil
		} else if err != nil {
			return n, err
		}
		if x.Index == 1 {
			s = &membership.State{}
		}
		if r := s.Apply(x.Index, x.Command); r.Stop != nil {
			return n, fmt.Errorf("seed %d, command %d: %w\n%s", x.Seed, x.Index, r.Stop, x.Command)
		} else if r.OK() != x.OK {
			return n, fmt.Errorf("seed %d, command %d: the result differs: %w\n%s", x.Seed, x.Index, r.Err, x.Command)
		}
		snap := s.Snapshot()
		if sum := sha256.Sum256(snap); !bytes.Equal(sum[:], x.Sum) {
			return n, fmt.Errorf("seed %d, command %d: the state differs after\n%s\nit is\n%s", x.Seed, x.Index, x.Command, snap)
		}
		if len(x.Snapshot) > 0 {
			if s, err = membership.Restore(x.Snapshot); err != nil {
				return n, fmt.Errorf("seed %d, command %d: %w", x.Seed, x.Index, err)
			}
		}
	}
}
