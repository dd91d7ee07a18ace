package credential

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// The anchor of each generation must verify the nodes of that and of later generations, and no
// others.
func TestAnchorsAfterRotations(t *testing.T) {
	generations := []*Authority{must(NewAuthority(NewSecret(), nil))}
	for i := range 2 {
		generations = append(generations, must(NewAuthority(NewSecret(), generations[i])))
	}
	write := func(content []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, accepts := range map[string]func(t *testing.T, anchor, chain []byte) bool{
		"go": func(_ *testing.T, anchor, chain []byte) bool {
			o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
			leaf, rest := pem.Decode(chain)
			o.Roots.AppendCertsFromPEM(anchor)
			o.Intermediates.AppendCertsFromPEM(rest)
			_, err := must(x509.ParseCertificate(leaf.Bytes)).Verify(o)
			return err == nil
		},
		"openssl": func(t *testing.T, anchor, chain []byte) bool {
			if _, err := exec.LookPath("openssl"); err != nil {
				t.Skip("needs openssl")
			}
			return exec.Command("openssl", "verify", "-x509_strict", "-CAfile", write(anchor), "-untrusted", write(chain), write(chain)).Run() == nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			for trusted, a := range generations {
				anchor := must(trustAnchor(must(x509.ParseCertificate(a.Chain[0]))))
				for current, b := range generations {
					var chain []byte
					for _, der := range must(b.Issue("n1", NewSecret(), time.Now(), "localhost")).Certificate {
						chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
					}
					if got := accepts(t, anchor, chain); got != (current >= trusted) {
						t.Errorf("anchor of generation %d, node of generation %d: accepted is %v", trusted, current, got)
					}
				}
			}
		})
	}
}
