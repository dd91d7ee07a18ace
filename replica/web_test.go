package replica

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/replica/internal/web"
	"farm/tasks"
)

// httpStatus returns the status of a request, or 0 if it fails. authority is a certificate as PEM.
func httpStatus(t *testing.T, url, token string, authority []byte) int {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	q, _ := http.NewRequestWithContext(testContext(t), http.MethodGet, url, nil)
	if token != "" {
		q.Header.Set("Authorization", "Bearer "+token)
	}
	r, err := (&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}).RoundTrip(q)
	if err != nil {
		t.Log(err)
		return 0
	}
	defer r.Body.Close()
	io.Copy(io.Discard, r.Body)
	return r.StatusCode
}

func TestHTTPOfSecuredFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	c := &securedCluster{testCluster: newTestCluster(t), secret: credential.NewFounder()}
	for i := range c.cfg {
		c.cfg[i].Token, c.cfg[i].HTTP.Address = &c.secret, "127.0.0.1:0"
	}
	c.startAll()
	c.admin = c.login(&c.secret)
	ctx, follower := testContext(t), (c.leader()+1)%3
	n := c.nodes[follower]
	authority, err := c.secret.FetchAuthority(ctx, n.API())
	c.must(err)
	expect := func(what, path, token string, want int) {
		t.Helper()
		for _, scheme := range []string{"http://", "https://"} {
			eventually(t, scheme+path+" "+what, func() bool { return httpStatus(t, scheme+n.HTTP()+path, token, authority) == want })
		}
	}
	reader := c.token(tasks.TokenOptions{Role: tasks.RoleRead}).Text()
	expect("of a member", "/readyz", "", 200)
	expect("for a reader", "/metrics", reader, 200)
	expect("without a token", "/metrics", "", 401)
	expect("with a typo", "/metrics", reader+"a", 401)
	expect("for another farm", "/metrics", credential.NewFounder().Text(), 401)
	expect("for a new node", "/metrics", c.token(tasks.TokenOptions{Role: tasks.RoleNode}).Text(), 403)
	expect("with patterns", "/metrics", c.token(tasks.TokenOptions{Role: tasks.RoleRead, Queues: []string{"a"}}).Text(), 403)
	expect("with a large header", "/livez", strings.Repeat("x", web.MaxHTTPHeader+8<<10), 431)

	for url, want := range map[string]int{"http://farm/livez": 200, "http://farm/metrics": 403, "http://farm/page": 403, "https://farm/metrics": 200, "https://farm/page": 404} {
		w, q := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, url, nil) // its sender is not loopback
		q.Header.Set("Authorization", "bearer "+reader)
		n.web.ServeHTTP(w, q)
		if w.Code != want {
			t.Errorf("%s from another machine: %d, want %d", url, w.Code, want)
		}
	}

	revoked, info, err := c.admin.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleRead})
	c.must(err)
	expect("before the revocation", "/metrics", revoked, 200)
	_, err = c.admin.RotateAuthority(ctx) // the old certificate of the authority must keep working
	c.must(err)
	_, err = c.admin.RemoveToken(ctx, info.ID)
	c.must(err)
	expect("after the revocation", "/metrics", revoked, 401)

	c.stop((follower + 1) % 3)
	c.stop((follower + 2) % 3)
	expect("without a leader", "/readyz", "", 503)
	expect("without a leader", "/livez", "", 200)
	expect("without a leader", "/metrics", reader, 200)
}

// writeCertificate writes a new certificate to the files of c, and returns it as PEM.
func writeCertificate(t *testing.T, c WebConfig) []byte {
	own, err := (*credential.Authority)(nil).Issue("own", credential.NewSecret(), time.Now(), "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]})
	if err := errors.Join(err, os.WriteFile(c.CertFile, certificate, 0o600), os.WriteFile(c.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)); err != nil {
		t.Fatal(err)
	}
	return certificate
}

func TestHTTPOfLoadingNodeWithOwnCertificate(t *testing.T) {
	dir := t.TempDir()
	cfg := Config{Data: t.TempDir(), HTTP: WebConfig{Address: "127.0.0.1:0", CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key")}}
	if err := cfg.Validate(); !errors.Is(err, ErrConfig) {
		t.Errorf("without the files: %v", err)
	}
	own := writeCertificate(t, cfg.HTTP)
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	n := newNode(cfg)
	defer stopNode(t, n)
	if err := n.openData(); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/metrics": 503, "/": 503} {
		if got := httpStatus(t, "https://"+n.HTTP()+path, "", own); got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
}

func TestHTTPOfOpenFarm(t *testing.T) {
	tier.Nightly(t)
	start := func(c WebConfig) (*Node, error) {
		n, err := Start(testContext(t), Config{Data: t.TempDir(), Heartbeat: 20 * time.Millisecond, HTTP: c,
			Pages: func(context.Context, string) http.Handler { return http.RedirectHandler("/", http.StatusFound) }})
		if err == nil {
			t.Cleanup(func() { stopNode(t, n) })
		}
		return n, err
	}
	n, err := start(WebConfig{Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{"/metrics": 200, "/page": 302} {
		if got := httpStatus(t, "http://"+n.HTTP()+path, "", nil); got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
	if _, err := start(WebConfig{Address: n.HTTP()}); err == nil || !strings.Contains(err.Error(), "--http") {
		t.Errorf("a chosen address is in use: %v", err)
	}
	if other, err := start(WebConfig{Address: n.HTTP(), Optional: true}); err != nil || other.HTTP() != "" {
		t.Errorf("the default address is in use: %v", err)
	}
}
