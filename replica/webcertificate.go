package replica

import (
	"cmp"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"farm/internal/clock"
	"farm/internal/credential"
)

// webCertificateAge is the time after which the HTTP listener reads or issues its certificate again.
const webCertificateAge = time.Minute

// webCertificate provides the certificate of the HTTP listener. Unlike the certificate of the API,
// it contains host names, because standard clients need them.
type webCertificate struct {
	*replica

	mu         sync.Mutex
	current    *tls.Certificate
	renewed    time.Time
	generation uint64 // of the authority at that time
}

func (c *webCertificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	trust := c.keys.trust.Load()
	if c.current != nil && c.generation == trust.Generation && time.Since(c.renewed) < webCertificateAge {
		return c.current, nil
	}
	switch next, err := c.renew(cmp.Or(authorityOf(trust), c.keys.founder)); {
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

func (c *webCertificate) renew(authority *credential.Authority) (*tls.Certificate, error) {
	if own := c.cfg.HTTP; own.CertFile != "" {
		return credential.ReadKeyPair(own.CertFile, own.KeyFile)
	}
	hosts := []string{"farm", "localhost", "127.0.0.1", "::1"}
	for _, addr := range []string{c.cfg.HTTP.Address, c.cfg.Listen, c.cfg.Advertise} {
		if host, _, _ := net.SplitHostPort(addr); !allAddresses(host) {
			hosts = append(hosts, host)
		}
	}
	return authority.Issue(c.id, c.keys.secret, time.Unix(0, clock.Now()), hosts...)
}
