package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// Every object is an age file that contains a zstd stream. The stream begins with a skippable frame
// that holds the object's name. Names are never reused and the age recipient stays secret, so an
// object that decrypts and has the expected name is authentic (B10).

const (
	skippableFrame = 0x184D2A50
	windowBytes    = 1 << 20
	windowBytesMax = 8 << 20
)

func newEncoder() any {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes),
		zstd.WithEncoderLevel(zstd.SpeedFastest)) // fails only on invalid options
	return z
}

func newDecoder() any {
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytesMax))
	return z
}

func nameFrame(name string) []byte {
	frame := binary.LittleEndian.AppendUint32(nil, skippableFrame)
	frame = binary.LittleEndian.AppendUint32(frame, uint32(len(name)))
	return append(frame, name...)
}

// seal writes the stored form of what fill writes.
func (r *Repository) seal(into io.Writer, name string, fill func(io.Writer) error) error {
	encrypted, err := age.Encrypt(into, r.key.Recipient())
	if err != nil {
		return err
	}
	if _, err := encrypted.Write(nameFrame(name)); err != nil {
		return err
	}
	z := r.encoders.Get().(*zstd.Encoder)
	defer r.encoders.Put(z)
	defer z.Reset(nil) // the pool must not keep the buffer alive
	z.Reset(encrypted)
	if err := fill(z); err != nil {
		return err
	}
	return errors.Join(z.Close(), encrypted.Close())
}

var errTooLarge = errors.New("it is too large")

// unseal is the reverse of seal. After an error, into holds at most an authentic prefix.
func (r *Repository) unseal(into *bytes.Buffer, name string, stored io.Reader, limit int64) error {
	decrypted, err := age.Decrypt(stored, r.key)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return ErrWrongKey
	} else if err != nil {
		return errors.New("its encryption header is invalid") // age's error quotes arbitrary bytes
	}
	want := nameFrame(name)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(decrypted, got); err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return errors.New("it has the contents of another object")
	}
	z := r.decoders.Get().(*zstd.Decoder)
	defer r.decoders.Put(z)
	if err := z.Reset(decrypted); err != nil {
		return err
	}
	into.Reset()
	n, err := into.ReadFrom(io.LimitReader(z, limit+1))
	if n > limit {
		return errTooLarge
	}
	return err
}

func (r *Repository) getJSON(ctx context.Context, name string, value any) error {
	var text bytes.Buffer
	if err := r.get(ctx, &text, name, jsonBytesMax); err != nil {
		return err
	}
	var head versioned
	if json.Unmarshal(text.Bytes(), &head) == nil && head.Version > Version {
		return fmt.Errorf("%s was %w, in format %d; upgrade to read it", name, ErrNewer, head.Version)
	}
	if err := json.Unmarshal(text.Bytes(), value); err != nil {
		return damaged(name, err)
	}
	return nil
}

// versioned is the contents of the marker, and the one key that all future manifests will have.
type versioned struct {
	Version int `json:"version"`
}

// putJSON stores an object and returns its size.
func (r *Repository) putJSON(ctx context.Context, name string, value any, lockUntil time.Time) (int64, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return 0, err
	}
	if len(text) > jsonBytesMax {
		return 0, fmt.Errorf("%s would exceed the format's size limit", name)
	}
	var stored pagedBuffer
	err = r.seal(&stored, name, func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
	if err != nil {
		return 0, err
	}
	return stored.size, r.put(ctx, name, &stored, lockUntil)
}

func (r *Repository) put(ctx context.Context, name string, data *pagedBuffer, lockUntil time.Time) error {
	if r.readOnly {
		return errReadOnly
	}
	throttle := func(n int) error {
		r.beat()
		return r.limiter.WaitN(ctx, n)
	}
	return Retry(ctx, func() error {
		return r.store.put(ctx, name, &payload{data.reader(), data, throttle}, lockUntil)
	})
}

// list may report an object more than once.
func (r *Repository) list(ctx context.Context, series string, found func(name string, bytes int64)) error {
	return Retry(ctx, func() error { return r.store.list(ctx, series, found) })
}

func (r *Repository) delete(ctx context.Context, name string) error {
	if r.readOnly {
		return errReadOnly
	}
	r.beat()
	return Retry(ctx, func() error {
		err := r.store.delete(ctx, name)
		if b, ok := r.store.(*bucket); ok && err == nil {
			return b.confirmDeleted(ctx, name)
		}
		return err
	})
}

const burstBytes = 256 << 10

// payload is an object that is read at the repository's rate limit.
type payload struct {
	io.ReadSeeker
	data     *pagedBuffer
	throttle func(bytes int) error
}

func (p *payload) Read(into []byte) (int, error) {
	n, err := p.ReadSeeker.Read(into[:min(len(into), burstBytes)])
	if err != nil {
		return n, err
	}
	return n, p.throttle(n)
}
