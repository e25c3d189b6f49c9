package backup

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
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

	"clade/raid/rule"
)

const (
	connectTimeout = 20 * time.Second
	stallTimeout   = time.Minute
)

var errServer = errors.New("the S3 server failed")

// bucket is a store on an S3 server. It uses only plain requests, which all servers support (B12).
type bucket struct {
	s3           *minio.Core
	name, prefix string

	// With object lock, anyone who has the credentials can still add a version or a delete marker.
	// So only the oldest version of an object counts (B20).
	locking  bool
	versions sync.Map // by object name: the ids of its versions, newest first

	lockingUnknown bool // the credentials may not read the lock configuration

	archived sync.Map // the names of objects that the last listing found in an archive
}

func openBucket(ctx context.Context, c Config) (*bucket, error) {
	b, err := newBucket(c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	state, _, _, _, err := b.s3.GetObjectLockConfig(ctx, b.name)
	b.locking = state == "Enabled"
	reply := minio.ToErrorResponse(err)
	// Many servers lack this request, and many policies deny it.
	declined := reply.StatusCode/100 == 4 || reply.StatusCode == http.StatusNotImplemented
	noAccess := reply.StatusCode == http.StatusForbidden || reply.Code == "NoSuchBucket"
	switch {
	case errors.As(err, new(net.Error)), reply.StatusCode != 0 && !declined, c.Lock != 0 && noAccess:
		return nil, b.explain("open", "", err)
	case c.Lock != 0 && !b.locking:
		return nil, fmt.Errorf("bucket %s does not have object lock enabled; enable it, or omit --lock", b.name)
	}
	b.lockingUnknown = reply.StatusCode == http.StatusForbidden
	return b, nil
}

// watchedConn fails when no data moves for too long. A slow transfer may take any time.
type watchedConn struct{ net.Conn }

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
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

// explain names the cause of a failed request.
func (b *bucket) explain(action, name string, err error) error {
	reply := minio.ToErrorResponse(err)
	text := strings.ToLower(reply.Code + " " + reply.Message)
	switch {
	case err == nil:
		return nil
	case reply.Code == "NoSuchKey" || reply.Code == "NoSuchVersion":
		err = fs.ErrNotExist
	case reply.Code == "NoSuchBucket":
		return fmt.Errorf("bucket %s does not exist at %s; check its name, or create it", b.name, b.s3.EndpointURL())
	case reply.StatusCode == http.StatusInsufficientStorage, strings.Contains(text, "quota"),
		strings.Contains(text, "storage cap"):
		err = fmt.Errorf("%w (%s); raise its quota, or delete backups", ErrFull, reply.Code)
	case reply.Code == "RequestTimeTooSkewed":
		err = errors.New("this machine's clock differs too much from the S3 server's")
	case reply.Code == "InvalidObjectState":
		err = errors.New("the object is in an archive storage class; retrieve it first")
	case reply.StatusCode == http.StatusForbidden || reply.StatusCode == http.StatusUnauthorized:
		// The server's message may quote the access key.
		err = fmt.Errorf("%w (%s); check the keys and their permissions", ErrCredentials, reply.Code)
	case errors.As(err, new(net.Error)):
		err = fmt.Errorf("the connection to the S3 server failed: %w", err)
	case reply.StatusCode/100 == 5 && reply.Code != "SlowDown":
		err = fmt.Errorf("%w with status %d: %.200q", errServer, reply.StatusCode, reply.Error())
	case reply.StatusCode != 0:
		err = fmt.Errorf("the S3 server answered with status %d: %.200q", reply.StatusCode, reply.Error())
	}
	return fmt.Errorf("cannot %s s3://%s/%s: %w", action, b.name, b.prefix+name, err)
}

func (b *bucket) put(ctx context.Context, name string, p *payload, lockUntil time.Time) error {
	options := minio.PutObjectOptions{DisableContentSha256: true} // turns chunked signing off
	if !lockUntil.IsZero() {
		options.Mode = minio.Compliance
		options.RetainUntilDate = lockUntil
	}
	sum := md5.New()
	_, _ = io.Copy(sum, p.data.reader()) // neither can fail
	_, err := b.s3.PutObject(ctx, b.name, b.prefix+name, p, p.data.size,
		base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", options)
	return b.explain("write", name, err)
}

func (b *bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	version, err := b.oldest(ctx, name)
	if err != nil {
		return nil, err
	}
	body, _, _, err := b.s3.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{VersionID: version})
	return body, b.explain("read", name, err)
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
	b.confirmArchived(ctx, cold, versions)
	return nil
}

// versionsOf returns the ids of an object's versions, newest first. Without locking, the id is "".
func (b *bucket) versionsOf(ctx context.Context, name string) ([]string, error) {
	if !b.locking || rule.Off("BACKUP_OLDEST") {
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
		}
		if until := b.lockedUntil(ctx, name, id); until.After(time.Now()) {
			return fmt.Errorf("%s is %w until %s", name, ErrLocked, until.UTC().Format(time.RFC3339))
		}
		return err
	}
	return nil
}

// lockedUntil returns the zero time if no lock is known.
func (b *bucket) lockedUntil(ctx context.Context, name, version string) time.Time {
	if _, until, err := b.s3.GetObjectRetention(ctx, b.name, b.prefix+name, version); err == nil && until != nil {
		return *until
	}
	return time.Time{}
}

func (b *bucket) lock(ctx context.Context, name string, until time.Time) error {
	version, err := b.oldest(ctx, name)
	if err == nil {
		options := minio.PutObjectRetentionOptions{Mode: new(minio.Compliance), RetainUntilDate: &until,
			VersionID: version}
		err = b.explain("lock", name, b.s3.PutObjectRetention(ctx, b.name, b.prefix+name, options))
	}
	// A server refuses to shorten a lock.
	if err == nil || errors.Is(err, fs.ErrNotExist) || !b.lockedUntil(ctx, name, version).Before(until) {
		return nil
	}
	return err
}
