package admin

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cluster/tlsauth"
)

// The node's own certificate, in its data directory. Tools such as curl and Prometheus take the file as their CA.
const (
	certFile = "https.crt"
	keyFile  = "https.key"
)

// certificate is the certificate of admin.https: from the files that the operator names, read again when they change, or the node's own.
type certificate struct {
	cert, key string

	mu   sync.Mutex
	read [2]int64 // modification times of the files from which now was read
	now  *tls.Certificate

	unusable error // why the files are newer than now
}

// configuredCertificate takes a relative path from the data directory, if the file is there.
func configuredCertificate(dir string, c *config.Admin) *certificate {
	locate := func(path string) string {
		if _, err := os.Stat(filepath.Join(dir, path)); err == nil && path != "" && !filepath.IsAbs(path) {
			return filepath.Join(dir, path)
		}
		return path
	}
	return &certificate{cert: locate(c.Cert), key: locate(c.Key)}
}

// newCertificate finds the node's certificate, or makes one.
func (s *Server) newCertificate() (*certificate, error) {
	c := configuredCertificate(s.opt.Dir, &s.opt.Config.Admin)
	next := renewAdvice
	own := c.cert == ""
	if own {
		c.cert, c.key = filepath.Join(s.opt.Dir, certFile), filepath.Join(s.opt.Dir, keyFile)
		next = fmt.Sprintf("let the user that the node runs as read %s and %s", c.cert, c.key)
	}
	_, err := c.get(nil)
	if own && err != nil && !errors.Is(err, fs.ErrPermission) {
		if !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("the node generates a new certificate for admin.https", "err", err)
		}
		if err := makeCertificate(c.cert, c.key, s.names()); err != nil {
			return nil, err
		}
		_, err = c.get(nil)
	}
	if err != nil {
		return nil, &refusal.Error{What: err.Error(), Next: next}
	}
	return c, nil
}

// get returns the certificate as its file is now. If that cannot be read, because it is being replaced, the previous one is used.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed, err := c.lastChange()
	if err == nil && (c.now == nil || changed != c.read) {
		var pair tls.Certificate
		if pair, err = loadKeyPair(c.cert, c.key); err == nil {
			c.now, c.read = &pair, changed
		}
	}
	c.unusable = err
	if c.now != nil {
		return c.now, nil
	}
	return nil, fmt.Errorf("the certificate for admin.https cannot be used: %w", err)
}

func (c *certificate) lastChange() (times [2]int64, _ error) {
	for i, path := range []string{c.cert, c.key} {
		info, err := os.Stat(path)
		if err != nil {
			return times, err
		}
		times[i] = info.ModTime().UnixNano()
	}
	return times, nil
}

// hosts returns the host names for which the certificate is made. Names such as *.example.org are among them.
func (c *certificate) hosts() []string {
	if c == nil {
		return nil
	}
	pair, err := c.get(nil)
	if err != nil || pair.Leaf == nil {
		return nil
	}
	return pair.Leaf.DNSNames
}

// makeCertificate writes a self-signed certificate for this machine's names and addresses. It does not expire: clients recognise it by its key.
func makeCertificate(certPath, keyPath string, names []string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // browsers do not support Ed25519
	if err != nil {
		return fmt.Errorf("key for admin.https: %w", err)
	}
	t := x509.Certificate{Subject: pkix.Name{CommonName: "Clade node " + names[0]},
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true}
	for _, n := range append(slices.Clone(names), "localhost", "127.0.0.1", "::1") {
		if ip := net.ParseIP(n); ip == nil {
			t.DNSNames = append(t.DNSNames, n)
		} else if !ip.IsUnspecified() {
			t.IPAddresses = append(t.IPAddresses, ip)
		}
	}
	if addrs, err := net.InterfaceAddrs(); err == nil { // otherwise the configured ones have to suffice
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
				t.IPAddresses = append(t.IPAddresses, n.IP)
			}
		}
	}
	cert, err := tlsauth.SelfSigned(key, t)
	if err != nil {
		return fmt.Errorf("certificate for admin.https: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("key for admin.https: %w", err)
	}
	if err := datadir.WriteDurably(keyPath, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})); err != nil {
		return fmt.Errorf("key for admin.https: %w", err)
	}
	public := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})
	if err := datadir.WriteDurably(certPath, public); err != nil {
		return fmt.Errorf("certificate for admin.https: %w", err)
	}
	if err := os.Chmod(certPath, 0o644); err != nil { //nolint:gosec // everybody may know it
		return fmt.Errorf("certificate for admin.https: %w", err)
	}
	return nil
}

// loadKeyPair is tls.LoadX509KeyPair with a limit on the size of the files.
func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := datadir.ReadPEM(certFile)
	key, keyErr := datadir.ReadPEM(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
