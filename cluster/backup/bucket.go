package backup

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"clade/cluster/resolve"
	"clade/cluster/timetext"
)

const (
	connectTimeout = 20 * time.Second
	stallTimeout   = time.Minute
)

// blockedAttempts is how often a request is repeated before it counts as blocked by a proxy.
const blockedAttempts = 3

// bucket is a store on an S3 server. It uses only plain requests, which all servers support (B12).
type bucket struct {
	s3           *minio.Core
	name, prefix string

	// With object lock, anyone who has the credentials can still add a version or a delete marker.
	// So only the oldest version of an object counts (B20).
	locking  bool
	versions sync.Map // by object name: the ids of its versions, newest first

	lockingUnknown bool // a policy or a proxy hides the lock configuration

	archived sync.Map // the names of objects that the last listing found in an archive
}

func openBucket(ctx context.Context, c Config) (*bucket, error) {
	b, err := newBucket(c)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	unproven := c.FailIfUnreachable
	return b, Retry(ctx, func() error {
		err := b.readLocking(ctx, c)
		limit := briefPatience
		if errors.Is(err, errForeign) { // a proxy is more likely to be the right address
			limit = busyPatience
		} else if !errors.Is(err, errConnection) {
			unproven = false
		}
		if waited := time.Since(began); unproven && waited > limit {
			return &abandonedError{err, waited}
		}
		return err
	})
}

// readLocking finds out whether the bucket has object lock.
func (b *bucket) readLocking(ctx context.Context, c Config) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	state, _, _, _, err := b.s3.GetObjectLockConfig(ctx, b.name)
	if e := minio.ToErrorResponse(err); c.Region == "" && e.Region != "" && e.StatusCode != http.StatusNotFound {
		state, _, _, _, err = b.s3.GetObjectLockConfig(ctx, b.name) // the library has just learned the region
	}
	// A proxy may block this request. Unlike an outage, that persists while the server answers.
	for attempt := 0; c.Lock == 0 && errors.Is(err, errForeign) && b.serverAnswers(ctx); attempt++ {
		if attempt == blockedAttempts {
			b.lockingUnknown = true
			return nil
		}
		state, _, _, _, err = b.s3.GetObjectLockConfig(ctx, b.name)
	}
	b.locking = state == "Enabled"
	reply := minio.ToErrorResponse(err)
	failure := b.explain("open", "", err)
	// Many servers lack this request, and many policies deny it.
	declined := (reply.StatusCode/100 == 4 || reply.StatusCode == http.StatusNotImplemented) && !wrongRegion(reply)
	noAccess := reply.StatusCode == http.StatusForbidden || reply.Code == "NoSuchBucket" ||
		errors.Is(failure, ErrCredentials)
	switch {
	case Temporary(failure), errors.As(err, new(net.Error)), reply.StatusCode != 0 && !declined,
		c.Lock != 0 && noAccess:
		return failure
	case c.Lock != 0 && !b.locking:
		return fmt.Errorf("bucket %s does not have object lock enabled; enable it, or omit --lock", b.name)
	}
	b.lockingUnknown = reply.StatusCode == http.StatusForbidden
	return nil
}

// watchedConn fails when no data moves for too long. A slow transfer may take any time.
type watchedConn struct{ net.Conn }

func dial(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := resolve.Dial(ctx, address, (&net.Dialer{Timeout: connectTimeout}).DialContext)
	if err != nil {
		return nil, err
	}
	return watchedConn{conn}, nil
}

func (c watchedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if it fails, so does Read
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Write(p)
}

func (b *bucket) put(ctx context.Context, name string, p *payload, lockUntil time.Time) error {
	options := minio.PutObjectOptions{DisableContentSha256: true} // turns chunked signing off
	if !lockUntil.IsZero() {
		options.Mode = minio.Compliance
		options.RetainUntilDate = lockUntil
	}
	sum := md5.New()
	_, _ = io.Copy(sum, p.data.reader()) // neither can fail
	reply, err := b.s3.PutObject(ctx, b.name, b.prefix+name, p, p.data.size,
		base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", options)
	if err == nil {
		err = b.confirmWrite(ctx, name, p.data.size, hex.EncodeToString(sum.Sum(nil)), reply.ETag)
	}
	err = b.explain("write", name, err)
	if errors.Is(err, ErrDenied) && !lockUntil.IsZero() {
		return fmt.Errorf("%w; object lock needs s3:PutObjectRetention", err)
	}
	return err
}

func (b *bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	version, err := b.oldest(ctx, name)
	if err != nil {
		return nil, err
	}
	body, err := b.fetch(ctx, name, version)
	if errors.Is(err, errForeign) && b.confirmMissing(ctx, name) {
		err = fs.ErrNotExist
	}
	return body, b.explain("read", name, err)
}

// fetch begins a download. It returns the library's errors unexplained.
func (b *bucket) fetch(ctx context.Context, name, version string) (io.ReadCloser, error) {
	body, reply, _, err := b.s3.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{VersionID: version})
	if err != nil {
		return nil, err
	}
	if err := b.confirmContents(ctx, name, &body, reply); err != nil {
		_ = body.Close()
		return nil, err
	}
	return body, nil
}

func (b *bucket) list(ctx context.Context, series string, found func(string, int64)) error {
	return b.listPrefix(ctx, strings.TrimPrefix(series+"/", "/"), found)
}

func (b *bucket) listPrefix(ctx context.Context, prefix string, found func(string, int64)) error {
	versions := map[string][]string{}
	cold := nameSet{}
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true, WithVersions: b.locking}
	for o := range b.s3.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return b.explain("list", prefix, o.Err)
		}
		if o.IsDeleteMarker || strings.HasSuffix(o.Key, "/") {
			continue
		}
		name := strings.TrimPrefix(o.Key, b.prefix)
		found(name, o.Size) // the oldest version comes last, so its size prevails
		b.noteClass(cold, name, o.StorageClass)
		if b.locking {
			versions[name] = append(versions[name], o.VersionID)
		}
	}
	if err := ctx.Err(); err != nil { // the iterator ends silently in this case
		return err
	}
	for name, ids := range versions {
		b.versions.Store(name, ids)
	}
	return b.confirmArchived(ctx, cold, versions)
}

// versionsOf returns the ids of an object's versions, newest first. Without locking, the id is "".
func (b *bucket) versionsOf(ctx context.Context, name string) ([]string, error) {
	if !b.locking {
		return []string{""}, nil
	}
	if ids, ok := b.versions.Load(name); ok {
		return ids.([]string), nil
	}
	err := b.listPrefix(ctx, name, func(string, int64) {})
	found, _ := b.versions.Load(name)
	ids, _ := found.([]string)
	return ids, err
}

func (b *bucket) oldest(ctx context.Context, name string) (string, error) {
	ids, err := b.versionsOf(ctx, name)
	if err != nil || len(ids) == 0 {
		return "", cmp.Or(err, fs.ErrNotExist)
	}
	return ids[len(ids)-1], nil
}

func (b *bucket) delete(ctx context.Context, name string) error {
	ids, err := b.versionsOf(ctx, name)
	if err != nil {
		return err
	}
	defer b.versions.Delete(name)
	for _, id := range ids {
		err := b.s3.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{VersionID: id})
		if err = b.explain("delete", name, err); err == nil || errors.Is(err, fs.ErrNotExist) {
			continue
		} else if unanswered(err) {
			return err
		}
		switch has, unknown := b.readLock(ctx, name, id); {
		case Temporary(unknown) && b.locking:
			return unknown
		case has.until.After(time.Now()):
			return fmt.Errorf("%s is %w until %s", name, ErrLocked, timetext.UTC(has.until))
		}
		return err
	}
	return nil
}
