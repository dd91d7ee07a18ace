package credential

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"time"
)

// Times of a node's certificate.
const (
	Lifetime   = 30 * 24 * time.Hour
	Backdating = 30 * 24 * time.Hour // a certificate is valid for clients whose clocks are this far behind
	RenewAfter = 24 * time.Hour
)

// maxChain limits the signatures that one handshake verifies.
const maxChain = 64

// Authority signs the certificates of nodes. It does not expire.
type Authority struct {
	// Chain has certificates in DER form. It begins with that of this authority. Earlier
	// authorities follow, and each has signed the certificate before its own. So tokens stay valid
	// when the authority changes.
	Chain      [][]byte
	PrivateKey []byte // Ed25519 seed
}

// NewAuthority returns the authority that a secret determines. If previous is not nil, it signs
// the new authority.
func NewAuthority(secret Secret, previous *Authority) (*Authority, error) {
	key := secret.authorityKey()
	id := fingerprint(key)
	chain, err := previous.sign(key, &x509.Certificate{
		Subject:   pkix.Name{CommonName: fmt.Sprintf("farm authority %x", id[:8])},
		NotBefore: time.Unix(0, 0),
		NotAfter:  time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // means "never" in RFC 5280
		KeyUsage:  x509.KeyUsageCertSign, IsCA: true, BasicConstraintsValid: true,
	})
	return &Authority{Chain: chain, PrivateKey: key.Seed()}, err
}

// Fingerprints returns the fingerprints of the authority and of the earlier ones.
func (a *Authority) Fingerprints() []Fingerprint {
	out := make([]Fingerprint, len(a.Chain))
	for i, der := range a.Chain {
		if c, err := x509.ParseCertificate(der); err == nil {
			out[i] = KeyOf(c)
		}
	}
	return out
}

// Issue returns a certificate for the bearer of a secret. If the authority is nil, the certificate
// is self-signed. The hosts are names and IP addresses for clients that check them.
func (a *Authority) Issue(name string, bearer Secret, now time.Time, hosts ...string) (*tls.Certificate, error) {
	key := bearer.bearerKey()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-Backdating), NotAfter: now.Add(Lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	chain, err := a.sign(key, template)
	return &tls.Certificate{Certificate: chain, PrivateKey: key}, err
}

// sign returns the certificate of a key, followed by the chain of the authority. If the authority
// is nil, the key signs its own certificate.
func (a *Authority) sign(key ed25519.PrivateKey, template *x509.Certificate) (chain [][]byte, err error) {
	parent, signer := template, key
	if a != nil {
		if len(a.Chain) == 0 || len(a.PrivateKey) != ed25519.SeedSize {
			return nil, errors.New("the certificate authority is damaged")
		}
		if parent, err = x509.ParseCertificate(a.Chain[0]); err != nil {
			return nil, err
		}
		signer, chain = ed25519.NewKeyFromSeed(a.PrivateKey), a.Chain
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	return append([][]byte{der}, chain...), err
}

// KeyOf returns the fingerprint of the key in a certificate.
func KeyOf(c *x509.Certificate) Fingerprint {
	if key, ok := c.PublicKey.(ed25519.PublicKey); ok {
		return sha256.Sum256(key)
	}
	return sha256.Sum256(c.RawSubjectPublicKeyInfo)
}

// SignedBy reports whether an unbroken line of signatures leads from an authority to the first
// certificate of a chain. It ignores dates.
func SignedBy(chain []*x509.Certificate, authority Fingerprint) bool {
	for i := 1; i < min(len(chain), maxChain); i++ {
		if chain[i].PublicKeyAlgorithm != x509.Ed25519 || chain[i-1].CheckSignatureFrom(chain[i]) != nil {
			return false
		}
		if KeyOf(chain[i]) == authority {
			return true
		}
	}
	return false
}

// Reasons for which the bearer of a token does not trust a node.
var (
	ErrOpenFarm  = errors.New("the node belongs to an open farm, which has no tokens")
	ErrOtherFarm = errors.New("the node has the certificate of another farm")
	ErrDates     = errors.New("the node's certificate has expired or is not valid yet")
)

// Untrusted reports whether err is ErrOpenFarm, ErrOtherFarm or ErrDates.
func Untrusted(err error) bool {
	return errors.Is(err, ErrOpenFarm) || errors.Is(err, ErrOtherFarm) || errors.Is(err, ErrDates)
}

// VerifyFarm checks that the certificates of a node come from an authority.
func VerifyFarm(chain []*x509.Certificate, authority Fingerprint) error {
	switch {
	// A node of an open farm signs its own certificate, so no authority follows it.
	case len(chain) < 2:
		return ErrOpenFarm
	case !SignedBy(chain, authority):
		return ErrOtherFarm
	}
	return nil
}

func verifyDates(c *x509.Certificate, now time.Time) error {
	if now.Before(c.NotBefore) || now.After(c.NotAfter) {
		return fmt.Errorf("%w: it is for %s to %s, and this machine has the date %s; correct the clock that is wrong",
			ErrDates, c.NotBefore.Format(time.DateOnly), c.NotAfter.Format(time.DateOnly), now.UTC().Format(time.DateOnly))
	}
	return nil
}
