package backup

import (
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"time"
)

// Config says where a repository is, and how to access it.
type Config struct {
	URL string // s3://bucket/dir, or an absolute path
	Key string // an age identity
	ID  string // see Repository.ID; empty: any repository that the key fits

	Endpoint, Region     string
	AccessKey, SecretKey string
	SessionToken         string        // of temporary credentials
	CA                   string        // PEM certificates to trust instead of the system's
	Proxy                string        // a URL, or "none"; empty: as the environment says
	Addressing           string        // "path" or "virtual"; empty or "auto": depends on the provider
	Lock                 time.Duration // minimum object lock after each run; 0: none

	BytesPerSecond uint64 // limits uploads; 0: unlimited
	// FailIfUnreachable keeps a long job from waiting for an S3 server that has never answered.
	FailIfUnreachable bool
	ReadOnly          bool
	Create            bool // lets Init create a repository for a key that already exists

	Transport http.RoundTripper // replaces the network in tests
}

func (c Config) isS3() bool { return strings.HasPrefix(c.URL, "s3://") }

// Check validates everything but the key, without I/O.
func (c Config) Check() error {
	switch {
	case c.isS3():
		_, err := newBucket(c)
		return err
	case !filepath.IsAbs(c.URL):
		return errors.New("a repository must be s3://BUCKET/DIR or the absolute path of a directory")
	case c.Endpoint != "" || c.AccessKey != "" || c.Lock != 0:
		return errors.New("--endpoint, --credentials and --lock apply only to s3:// repositories")
	case c.Proxy != "" || c.Addressing != "":
		return errors.New("--proxy and --addressing apply only to s3:// repositories")
	}
	return nil
}
