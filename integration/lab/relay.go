package lab

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"time"
)

// relayFrames is how many frames can be in transit in one direction: 480 MB/s at 50 ms.
const relayFrames = 1 << 14

// Relay forwards frames between the two TAP devices that DelayLink has passed to this process,
// each after the delay. It returns only with an error.
func Relay(delay time.Duration) error {
	const firstExtraFile = 3
	var taps [2]*os.File
	for i := range taps {
		if err := syscall.SetNonblock(firstExtraFile+i, true); err != nil {
			return errors.New("only 'clade lab fault delay-link' can start a relay")
		}
		taps[i] = os.NewFile(uintptr(firstExtraFile+i), "tap")
	}
	failed := make(chan error, len(taps))
	go func() { failed <- forward(taps[0], taps[1], delay) }()
	go func() { failed <- forward(taps[1], taps[0], delay) }()
	return <-failed
}

func forward(from io.Reader, to io.Writer, delay time.Duration) error {
	type frame struct {
		due  time.Time
		data []byte
	}
	inTransit := make(chan frame, relayFrames)
	defer close(inTransit)
	go func() {
		for f := range inTransit {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // a link may lose frames
		}
	}()
	for buffer := make([]byte, 2*clusterMTU); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return err
		}
		inTransit <- frame{time.Now().Add(delay), bytes.Clone(buffer[:n])}
	}
}
