package secure

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

// A record is the length of what follows (BE32), then bytes that are encrypted and authenticated with a tag. Its number is part of the nonce
// and never sent: a record that was altered, left out, repeated or moved does not open. After so many records or bytes both sides go on with
// the next key, long before AES-GCM would need it.
const (
	recordHead  = 4
	recordMax   = 64 << 10 // bytes before encryption: the receiver holds one before it takes any of it
	tagBytes    = 16
	nonceBytes  = 12
	secretBytes = 32

	keyRecords = 1 << 22
	keyBytes   = 16 << 30
)

// urgentBit, in the length, marks a record of a second stream, which may interrupt the first one.
const urgentBit = 1 << 31

var urgentLabel = []byte("urgent")

// associatedData authenticates the urgentBit of a record's head.
func associatedData(head uint32) []byte {
	if head&urgentBit == 0 {
		return nil
	}
	return urgentLabel
}

// ErrRecord says that data were changed between the two nodes, or were not sealed by the other one.
var ErrRecord = errors.New("a record was altered on the way, left out, repeated or moved")

// suite makes the cipher that a connection uses.
type suite struct {
	keyBytes int
	cipher   func(key []byte) (cipher.AEAD, error)
}

var (
	aesGCM = suite{16, func(key []byte) (cipher.AEAD, error) {
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return cipher.NewGCM(block)
	}}
	chaCha = suite{chacha20poly1305.KeySize, chacha20poly1305.New}
)

// direction is what both ends of one direction count alike.
type direction struct {
	suite   suite
	secret  []byte
	aead    cipher.AEAD
	iv      [nonceBytes]byte
	nonce   [nonceBytes]byte
	records uint64 // with this key
	bytes   uint64
}

func (d *direction) start(s suite, secret []byte) {
	d.suite, d.secret = s, secret
	d.records, d.bytes = 0, 0
	var err error
	if d.aead, err = s.cipher(d.derive("key", s.keyBytes)); err != nil {
		panic(fmt.Sprintf("cipher: %v", err)) // the key has the right length
	}
	copy(d.iv[:], d.derive("iv", nonceBytes))
}

func (d *direction) derive(what string, n int) []byte {
	out, err := hkdf.Expand(sha256.New, d.secret, "clade record "+what, n)
	if err != nil {
		panic(fmt.Sprintf("derive: %v", err)) // it fails for lengths beyond 8 KiB only
	}
	return out
}

// next returns the nonce of the next record.
func (d *direction) next() []byte {
	d.nonce = d.iv
	at := d.nonce[nonceBytes-8:]
	binary.BigEndian.PutUint64(at, binary.BigEndian.Uint64(at)^d.records)
	return d.nonce[:]
}

// count notes a record of n bytes, and changes the key when it is time.
func (d *direction) count(n int) {
	d.records++
	if d.bytes += uint64(n); d.records >= keyRecords || d.bytes >= keyBytes {
		d.start(d.suite, d.derive("next", secretBytes))
	}
}

// Sealer makes records.
type Sealer struct{ d direction }

func newSealer(s suite, secret []byte) *Sealer {
	x := &Sealer{}
	x.d.start(s, secret)
	return x
}

// Seal appends records with what bufs hold to dst, until that has most bytes or more. It returns dst and what is left of bufs, whose elements
// it may change.
func (s *Sealer) Seal(dst []byte, bufs net.Buffers, most int) ([]byte, net.Buffers) {
	return s.seal(dst, bufs, most, 0)
}

// SealUrgent is Seal for the urgent stream. Older releases reject its records.
func (s *Sealer) SealUrgent(dst []byte, bufs net.Buffers, most int) ([]byte, net.Buffers) {
	return s.seal(dst, bufs, most, urgentBit)
}

func (s *Sealer) seal(dst []byte, bufs net.Buffers, most int, flag uint32) ([]byte, net.Buffers) {
	for len(bufs) > 0 && len(dst) < most {
		head := len(dst)
		dst = append(dst, 0, 0, 0, 0)
		var plain []byte
		if len(bufs[0]) >= directBytesMin {
			plain, bufs = cut(bufs, recordMax)
		} else {
			dst, bufs = gather(dst, bufs)
			plain = dst[head+recordHead:]
		}
		if len(plain) == 0 {
			dst = dst[:head]
			continue
		}
		binary.BigEndian.PutUint32(dst[head:], uint32(len(plain)+tagBytes)|flag)
		dst = slices.Grow(dst[:head+recordHead], len(plain)+tagBytes)
		dst = s.d.aead.Seal(dst, s.d.next(), plain, associatedData(flag))
		s.d.count(len(plain))
	}
	return dst, bufs
}

// directBytesMin is the length from which a buffer gets records of its own. It is then encrypted
// without a copy, and the receiver decrypts it directly into its message.
const directBytesMin = 16 << 10

// gather appends the first short buffers to dst, as far as one record holds them.
func gather(dst []byte, bufs net.Buffers) ([]byte, net.Buffers) {
	end := len(dst) + recordMax
	for len(dst) < end && len(bufs) > 0 && len(bufs[0]) < directBytesMin {
		var part []byte
		part, bufs = cut(bufs, end-len(dst))
		dst = append(dst, part...)
	}
	return dst, bufs
}

// cut removes at most n bytes from the first buffer.
func cut(bufs net.Buffers, n int) (part []byte, rest net.Buffers) {
	part = bufs[0]
	if len(part) <= n {
		return part, bufs[1:]
	}
	bufs[0] = part[n:]
	return part[:n], bufs
}

// Opener opens records. Read from the connection into Room, say how many bytes with Got, and get the contents from Take.
type Opener struct {
	d        direction
	buf      []byte
	from, to int    // of buf: what has come and is not opened
	open     []byte // of buf: what was opened and is not taken
	head     uint32 // of the record that was opened last
}

const openerBytes = 4 * (recordHead + recordMax + tagBytes)

func newOpener(s suite, secret []byte) *Opener {
	x := &Opener{buf: make([]byte, openerBytes)}
	x.d.start(s, secret)
	return x
}

// Room returns where to read to. It is never empty after Take has returned 0 and no error.
func (o *Opener) Room() []byte { return o.buf[o.to:] }

// Got says that n bytes of Room have been filled.
func (o *Opener) Got(n int) { o.to += n }

// Urgent reports whether the next Take returns bytes of the urgent stream.
func (o *Opener) Urgent() bool {
	if len(o.open) > 0 {
		return o.head&urgentBit != 0
	}
	return o.to-o.from >= recordHead && binary.BigEndian.Uint32(o.buf[o.from:])&urgentBit != 0
}

// Take moves the contents of records to p, which must not be empty. 0 without an error means that no record has arrived completely. It returns nothing of
// a record before the whole record is authenticated.
func (o *Opener) Take(p []byte) (int, error) {
	if len(o.open) > 0 {
		n := copy(p, o.open)
		o.open = o.open[n:]
		return n, nil
	}
	have := o.buf[o.from:o.to]
	length := 0
	if len(have) >= recordHead {
		n := binary.BigEndian.Uint32(have) &^ urgentBit
		if n <= tagBytes || n > recordMax+tagBytes {
			return 0, ErrRecord
		}
		length = int(n)
	}
	if len(have) < recordHead || len(have) < recordHead+length {
		if len(have) == 0 {
			o.from, o.to = 0, 0
		} else if o.from+recordHead+max(length, recordMax+tagBytes) > len(o.buf) { // no place for the rest behind it
			o.from, o.to = 0, copy(o.buf, have)
		}
		return 0, nil
	}
	sealed := have[recordHead : recordHead+length]
	into := sealed[:0]
	direct := length-tagBytes <= len(p)
	if direct {
		into = p[:0]
	}
	o.head = binary.BigEndian.Uint32(have)
	plain, err := o.d.aead.Open(into, o.d.next(), sealed, associatedData(o.head))
	if err != nil {
		return 0, ErrRecord
	}
	o.d.count(len(plain))
	o.from += recordHead + length
	if direct {
		return len(plain), nil
	}
	n := copy(p, plain)
	o.open = plain[n:]
	return n, nil
}
