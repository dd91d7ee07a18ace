package security

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"farm/internal/credential"
)

func TestCertificateIsRenewed(t *testing.T) {
	k, err := OpenKeyring(t.TempDir(), "n1", new(credential.NewFounder()))
	if err != nil {
		t.Fatal(err)
	}
	for _, days := range []int{0, 2, 400, -400} {
		now := time.Now().AddDate(0, 0, days)
		chain, _ := k.certificate(now)
		cert, _ := x509.ParseCertificate(chain.Certificate[0])
		if cert.NotAfter.Sub(now) < credential.Lifetime-credential.RenewAfter || now.Sub(cert.NotBefore) < credential.Backdating-credential.RenewAfter {
			t.Errorf("after %d days the certificate is for %v to %v", days, cert.NotBefore, cert.NotAfter)
		}
	}
}

func TestWebCertificateFollowsItsFiles(t *testing.T) {
	dir := t.TempDir()
	k, err := OpenKeyring(dir, "n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	source := &webCertificate{keys: k, certFile: filepath.Join(dir, "cert"), keyFile: filepath.Join(dir, "key"), log: slog.New(slog.DiscardHandler)}
	write := func() {
		own, err := (*credential.Authority)(nil).Issue("own", credential.NewSecret(), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
		if err := errors.Join(err, os.WriteFile(source.certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]}), 0o600),
			os.WriteFile(source.keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write()
	later := func() *x509.Certificate {
		source.renewed = source.renewed.Add(-webCertificateMaxAge)
		c, err := source.get(nil)
		if err != nil {
			t.Fatal(err)
		}
		return c.Leaf
	}
	first := later()
	os.Remove(source.keyFile)
	if !later().Equal(first) {
		t.Error("a missing file has changed the certificate")
	}
	write()
	if later().Equal(first) {
		t.Error("new files have not changed the certificate")
	}
}
