package backup

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"clade/cluster/local/proxyurl"
)

var addressingStyles = map[string]minio.BucketLookupType{
	"": minio.BucketLookupAuto, "auto": minio.BucketLookupAuto,
	"path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS,
}

// newBucket checks the settings of an S3 repository, and sends no request.
func newBucket(c Config) (*bucket, error) {
	name, dir, _ := strings.Cut(strings.TrimRight(strings.TrimPrefix(c.URL, "s3://"), "/"), "/")
	endpoint, err := url.Parse(c.Endpoint)
	switch {
	case s3utils.CheckValidBucketName(name) != nil || dir == "." || (dir != "" && !fs.ValidPath(dir)):
		return nil, errors.New("invalid bucket or directory name; the form is s3://BUCKET/DIR")
	case err != nil || endpoint.Host == "" || (endpoint.Scheme != "https" && endpoint.Scheme != "http"):
		return nil, errors.New("an S3 repository needs --endpoint with a URL, such as https://s3.example.com")
	case endpoint.User != nil || endpoint.RawQuery != "" || strings.Trim(endpoint.Path, "/") != "":
		return nil, errors.New("--endpoint takes only a scheme, a host and a port")
	case c.AccessKey == "" || c.SecretKey == "":
		return nil, errors.New("an S3 repository needs --credentials")
	}
	lookup, known := addressingStyles[c.Addressing]
	if !known {
		return nil, errors.New("--addressing takes auto, path or virtual")
	}
	transport, err := c.transport()
	if err != nil {
		return nil, err
	}
	s3, err := minio.NewCore(endpoint.Host, &minio.Options{Secure: endpoint.Scheme == "https", Region: c.Region,
		Creds:     credentials.NewStaticV4(c.AccessKey, c.SecretKey, c.SessionToken),
		Transport: faultTransport{transport}, BucketLookup: lookup, MaxRetries: 1}) // Retry repeats requests
	if err != nil {
		return nil, err
	}
	// By default, the library switches to AWS's dual-stack names, which bypass private endpoints.
	s3.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack."))
	return &bucket{s3: s3, name: name, prefix: strings.TrimPrefix(dir+"/", "/")}, nil
}

func (c Config) transport() (http.RoundTripper, error) {
	if c.Transport != nil {
		return c.Transport, nil
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dial, DisableCompression: true,
		MaxIdleConnsPerHost: partsAhead + indexesAhead, IdleConnTimeout: stallTimeout / 2}
	if c.CA != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(c.CA)) {
			return nil, errors.New("the CA file contains no PEM certificate")
		}
	}
	if c.Proxy != "" {
		proxy, err := proxyurl.Parse(c.Proxy)
		if err != nil {
			return nil, err
		}
		transport.Proxy = http.ProxyURL(proxy)
	}
	return transport, nil
}

// UsesEnvironmentProxy reports whether requests go through a proxy that only this process knows of.
func (c Config) UsesEnvironmentProxy() bool {
	endpoint, err := url.Parse(c.Endpoint)
	if err != nil || !c.isS3() || c.Proxy != "" {
		return false
	}
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: endpoint})
	return proxy != nil
}
