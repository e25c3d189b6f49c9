package backup

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

var (
	busyStatuses = []int{http.StatusRequestTimeout, http.StatusTooManyRequests, 499, // nginx
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	// Some servers send these codes with the status of a client's mistake.
	busyCodes = []string{"SlowDown", "Throttling", "ThrottlingException", "RequestThrottled", "RequestLimitExceeded",
		"RequestTimeout", "IncompleteBody", "BadDigest", "OperationAborted"}
	credentialCodes = []string{"InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken"}
	regionCodes     = []string{"AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect",
		"IllegalLocationConstraintException"}
)

// explain names the cause of a failed request, and gives the error its class: see errors.go.
func (b *bucket) explain(action, name string, err error) error {
	switch {
	case err == nil:
		return nil
	case minio.ToErrorResponse(err).Code == "NoSuchBucket":
		return fmt.Errorf("bucket %s does not exist at %s; check its name, or create it", b.name, b.s3.EndpointURL())
	}
	return fmt.Errorf("cannot %s s3://%s/%s: %w", action, b.name, b.prefix+name, classify(err))
}

func classify(err error) error {
	reply := minio.ToErrorResponse(err)
	text := strings.ToLower(reply.Code + " " + reply.Message)
	switch {
	case reply.StatusCode == 0:
		return classifyConnection(err)
	case reply.Code == "NoSuchKey" || reply.Code == "NoSuchVersion":
		return fs.ErrNotExist
	case reply.StatusCode == http.StatusInsufficientStorage, strings.Contains(text, "quota"),
		strings.Contains(text, "storage cap"):
		return fmt.Errorf("%w (%s); raise its quota, or delete backups", ErrFull, reply.Code)
	case slices.Contains(busyCodes, reply.Code):
		return &busyError{reply: reply.Code}
	case reply.Code == "RequestTimeTooSkewed":
		return errors.New("this machine's clock differs too much from the S3 server's")
	case reply.Code == "InvalidObjectState":
		return errors.New("the object is in an archive storage class; retrieve it first")
	case wrongRegion(reply) && reply.Region != "":
		return fmt.Errorf("the bucket is in region %.64q; correct --region and --endpoint", reply.Region)
	case wrongRegion(reply):
		return fmt.Errorf("the S3 server rejected the region (%s); check --region and --endpoint", reply.Code)
	// The messages of the next two cases may quote the access key, so only their codes are shown.
	case slices.Contains(credentialCodes, reply.Code), reply.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%w (%s); check the keys", ErrCredentials, reply.Code)
	case reply.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w (%s); check the permissions of the keys, the bucket's policy, the account, "+
			"and any proxy", ErrDenied, reply.Code)
	case reply.StatusCode/100 == 5 && reply.StatusCode != http.StatusNotImplemented:
		return fmt.Errorf("%w with status %d: %.200q", errServer, reply.StatusCode, reply.Error())
	}
	return fmt.Errorf("the S3 server answered with status %d: %.200q", reply.StatusCode, reply.Error())
}

func wrongRegion(reply minio.ErrorResponse) bool {
	return slices.Contains(regionCodes, reply.Code) || reply.StatusCode == http.StatusMovedPermanently
}

func classifyConnection(err error) error {
	if busy, ok := errors.AsType[*busyError](err); ok {
		return busy
	}
	if foreign, ok := errors.AsType[*foreignError](err); ok {
		return foreign
	}
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w; check --endpoint and --ca-file", err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w; check --endpoint", err)
	case errors.As(err, new(net.Error)) && !errors.Is(err, errConnection):
		return fmt.Errorf("%w: %w", errConnection, err)
	}
	return err
}

// faultTransport reports what the S3 library would hide: Retry-After, replies that break off, and
// replies that are not from S3.
type faultTransport struct{ http.RoundTripper }

// RoundTrip repeats requests for the later pages of a listing. Under throttling, a long listing
// would never end if each failure restarted it.
func (t faultTransport) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	if query := req.URL.Query(); query.Get("continuation-token")+query.Get("key-marker") == "" {
		return t.send(req)
	}
	signed := time.Now()
	_ = Retry(req.Context(), func() error { // the result is that of the last attempt
		resp, err = t.send(req) //nolint:bodyclose // the caller closes it
		// A signature expires. After that, the whole listing is repeated.
		if time.Since(signed) > retryAfterMax {
			return nil
		}
		return err
	})
	return resp, err
}

func (t faultTransport) send(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if slices.Contains(busyStatuses, resp.StatusCode) {
		_, _ = io.CopyN(io.Discard, resp.Body, 4096) // lets the connection be reused
		_ = resp.Body.Close()
		return nil, &busyError{fmt.Sprint("status ", resp.StatusCode), retryAfter(resp.Header)}
	}
	resp.Body = replyBody{resp.Body}
	if err := checkReply(req, resp); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// retryAfter reads a number of seconds, or a date by the server's clock.
func retryAfter(h http.Header) time.Duration {
	if seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	until, untilErr := http.ParseTime(h.Get("Retry-After"))
	now, nowErr := http.ParseTime(h.Get("Date"))
	if untilErr != nil || nowErr != nil {
		return 0
	}
	return until.Sub(now)
}

// replyBody marks its failures as errConnection.
type replyBody struct{ io.ReadCloser }

func (b replyBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", errConnection, err)
	}
	return n, err
}
