package security

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"farm/internal/base/clock"
	"farm/internal/credential"
)

// webCertificateMaxAge is the time after which the HTTP listener reads or issues its certificate
// again.
const webCertificateMaxAge = time.Minute

// webCertificate provides the certificate of the HTTP listener. Unlike the certificate of the API,
// it contains host names, because standard clients need them.
type webCertificate struct {
	keys              *Keyring
	certFile, keyFile string // replace the certificate from the authority; can be empty
	hosts             []string
	log               *slog.Logger

	mu         sync.Mutex
	current    *tls.Certificate
	renewed    time.Time
	generation uint64 // of the authority at that time
}

// WebCertificate returns the function for tls.Config.GetCertificate of the HTTP listener. hosts are
// the names of this machine. If the files are given, they replace the certificate from the
// authority.
func (k *Keyring) WebCertificate(certFile, keyFile string, hosts []string, log *slog.Logger) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	hosts = append([]string{"farm", "localhost", "127.0.0.1", "::1"}, hosts...)
	return (&webCertificate{keys: k, certFile: certFile, keyFile: keyFile, hosts: hosts, log: log}).get
}

// get returns the current certificate, and first renews it if it is old or the authority has
// changed. If the renewal fails, the old certificate stays in use.
func (c *webCertificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	trust := c.keys.trust.Load()
	if c.current != nil && c.generation == trust.Generation && time.Since(c.renewed) < webCertificateMaxAge {
		return c.current, nil
	}
	switch next, err := c.readOrIssue(cmp.Or(AuthorityOf(trust), c.keys.foundingAuthority)); {
	case err == nil:
		c.current = next
	case c.current == nil:
		return nil, err
	default:
		c.log.Warn("the HTTP listener keeps its old certificate", "error", err)
	}
	c.renewed, c.generation = time.Now(), trust.Generation
	return c.current, nil
}

func (c *webCertificate) readOrIssue(authority *credential.Authority) (*tls.Certificate, error) {
	if c.certFile != "" {
		return credential.ReadKeyPair(c.certFile, c.keyFile)
	}
	return authority.Issue(c.keys.nodeID, c.keys.secret, time.Unix(0, clock.Now()), c.hosts...)
}
