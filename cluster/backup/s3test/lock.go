package s3test

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"time"
)

// The modes of a lock.
const (
	Compliance = "COMPLIANCE"
	Governance = "GOVERNANCE"
)

const lockEnabled = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"

// Lock is the retention of an object.
type Lock struct {
	Mode  string
	Until time.Time `xml:"RetainUntilDate"`
}

func (l Lock) active() bool { return l.Until.After(time.Now()) }

func (b *Bucket) lockUpload(req *http.Request, name string) {
	until, err := time.Parse(time.RFC3339, req.Header.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	switch {
	case b.Locks == nil:
	case err == nil:
		b.Locks[name] = Lock{req.Header.Get("X-Amz-Object-Lock-Mode"), until}
	case b.Governance != 0:
		b.Locks[name] = Lock{Governance, time.Now().Add(b.Governance)}
	}
}

// retention reads or changes a lock.
func (b *Bucket) retention(req *http.Request, name string, body []byte) *http.Response {
	old, locked := b.Locks[name]
	bypassed := old.Mode == Governance && b.MayBypass && req.Header.Get("X-Amz-Bypass-Governance-Retention") != ""
	var wanted Lock
	switch {
	case b.Objects[name] == nil:
		return Failure(http.StatusNotFound, "NoSuchKey")
	case req.Method == http.MethodGet && !locked:
		return Failure(http.StatusNotFound, "NoSuchObjectLockConfiguration")
	case req.Method == http.MethodGet:
		const document = "<Retention><Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>"
		return Reply(http.StatusOK, fmt.Sprintf(document, old.Mode, old.Until.Format(time.RFC3339)))
	case xml.Unmarshal(body, &wanted) != nil:
		return Failure(http.StatusBadRequest, "MalformedXML")
	case old.active() && !bypassed && (wanted.Mode != old.Mode || wanted.Until.Before(old.Until)):
		return Failure(http.StatusForbidden, "AccessDenied")
	}
	b.Locks[name] = wanted
	return Reply(http.StatusOK, "")
}
