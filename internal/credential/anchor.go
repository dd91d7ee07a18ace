package credential

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
)

// trustAnchor returns a PEM certificate with which standard clients trust an authority and its
// successors, but not its predecessors, whose keys may have leaked.
//
// OpenSSL accepts only a chain that ends in a certificate whose issuer is its subject, and a
// rotated authority has its predecessor as issuer. So trustAnchor issues the same name and key
// again. Clients use only the name and the key of an anchor, not its signature (RFC 5280, section
// 6.1.1), so any key can sign it.
func trustAnchor(authority *x509.Certificate) ([]byte, error) {
	der := authority.Raw
	if !bytes.Equal(authority.RawIssuer, authority.RawSubject) {
		anchor := &x509.Certificate{
			RawSubject: authority.RawSubject, SubjectKeyId: authority.SubjectKeyId, SerialNumber: authority.SerialNumber,
			NotBefore: authority.NotBefore, NotAfter: authority.NotAfter,
			KeyUsage: authority.KeyUsage, IsCA: true, BasicConstraintsValid: true,
		}
		anyKey := Secret{}.derive("farm anchor")
		var err error
		if der, err = x509.CreateCertificate(rand.Reader, anchor, anchor, authority.PublicKey, anyKey); err != nil {
			return nil, err
		}
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}
