package credential

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// The text and the keys of a token must never change, because users keep tokens for years.
func TestTokenFormat(t *testing.T) {
	token := Token{Role: "admin", Secret: Secret{1, 2, 3}}
	token.Authority = fingerprint(token.Secret.authorityKey())
	key := token.Secret.Fingerprint()
	if got, want := token.Text()+" "+encoding.EncodeToString(key[:]), "farm1-admin-zz4cdl3gdvstqebvwe6malnxccfbrvqyy3oo3rsz3le4fpatottq-aebagaaaaaaaaaaaaaaaaaaaaawogj3o h74qj7ajspkfjw4ldc6f3j6achotcnxb5g2ryqjpkprgwynfjagq"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestParseFindsEachTypo(t *testing.T) {
	text := NewFounder().Text()
	for i := range text {
		for _, wrong := range []string{text[:i], text[:i] + text[i+1:], text[:i] + string(text[i]^1) + text[i+1:]} {
			if _, err := Parse(wrong); err == nil {
				t.Errorf("%q is accepted", wrong)
			}
		}
	}
}

func TestReadTokenAsEditorsSaveIt(t *testing.T) {
	token := NewFounder()
	wide := strings.Join(strings.Split(token.Text()+"\r\n", ""), "\x00")
	for _, content := range []string{token.Text(), "\xef\xbb\xbf " + token.Text() + "\r\n", "\xff\xfe" + wide + "\x00", "\xfe\xff\x00" + wide} {
		if got, err := readToken(strings.NewReader(content), "file"); got != token {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestHandshake(t *testing.T) {
	token, node, now := NewFounder(), NewSecret(), time.Now()
	first := must(NewAuthority(token.Secret, nil))
	second, other := must(NewAuthority(NewSecret(), first)), must(NewAuthority(NewSecret(), nil))
	newer := Token{Authority: second.Fingerprints()[0], Secret: token.Secret}
	for _, x := range []struct {
		name      string
		token     Token
		authority *Authority
		issued    time.Time
		want      error
	}{
		{"own farm", token, first, now, nil},
		{"after a rotation", token, second, now, nil},
		{"replaced authority", newer, must(NewAuthority(NewSecret(), first)), now, ErrOtherFarm},
		{"other farm", token, other, now, ErrOtherFarm},
		{"borrowed certificate", token, &Authority{slices.Concat(other.Chain, first.Chain), other.PrivateKey}, now, ErrOtherFarm},
		{"signed by a node", token, &Authority{must(first.Issue("n", node, now)).Certificate, node.bearerKey().Seed()}, now, ErrOtherFarm},
		{"open farm", token, nil, now, ErrOpenFarm},
		{"node two days ahead", token, first, now.Add(48 * time.Hour), nil},
		{"expired", token, first, now.Add(-Lifetime - time.Hour), ErrDates},
		{"not valid yet", token, first, now.Add(Backdating + time.Hour), ErrDates},
	} {
		config := TLSConfig()
		config.Certificates, config.ClientAuth = []tls.Certificate{*must(x.authority.Issue("n", NewSecret(), x.issued))}, tls.RequireAnyClientCert
		l := must(tls.Listen("tcp", "127.0.0.1:0", config))
		seen := make(chan []*x509.Certificate)
		go func() {
			c := must(l.Accept()).(*tls.Conn)
			defer c.Close()
			c.Handshake()
			seen <- c.ConnectionState().PeerCertificates
		}()
		raw := must(net.Dial("tcp", l.Addr().String()))
		if _, err := x.token.Handshake(t.Context(), raw); !errors.Is(err, x.want) {
			t.Errorf("%s: %v, want %v", x.name, err, x.want)
		}
		if chain := <-seen; (len(chain) == 1 && KeyOf(chain[0]) == token.Secret.Fingerprint()) != (x.want == nil) {
			t.Errorf("%s: the node has received %d certificates", x.name, len(chain))
		}
		raw.Close()
		l.Close()
	}
}

func TestFind(t *testing.T) {
	config, project := t.TempDir(), t.TempDir()
	t.Setenv(ConfigVariable, config)
	unsetenv(t, TokenVariable, FileVariable)
	addrs := []string{"127.0.0.1:1", "127.0.0.1:2"}
	want := func(source string, token *Token) {
		t.Helper()
		got := must(Find([]string{"localhost:2"}))
		if (got == nil) != (token == nil) || got != nil && *got != *token {
			t.Errorf("%s: found the wrong token, or none", source)
		}
	}
	login, local, variable := NewFounder(), NewFounder(), NewFounder()
	want("nothing", nil)
	folder := must(SaveLogin(login, addrs))
	want("login", &login)
	if mode := must(os.Stat(filepath.Join(folder, fileName(addrs[0])))).Mode(); mode != 0o600 {
		t.Errorf("the token has the mode %v", mode)
	}

	withdraw := Announce(local, filepath.Join(project, ".farm"), addrs)
	want("local farm", &local)
	WriteFile(filepath.Join(config, runningFolder, fileName(addrs[1])), local) // has no lock
	want("killed local farm", &login)
	t.Chdir(must(os.MkdirTemp(project, "")))
	want("local farm in a parent folder", &local)
	withdraw()

	if err := RemoveLogin(addrs[:1]); err != nil || DefaultFarm() != nil {
		t.Errorf("after the logout: %v, %v", err, DefaultFarm())
	}
	want("logout", nil)
	must(SaveLogin(login, addrs))
	t.Setenv(TokenVariable, variable.Text())
	want("environment", &variable)
}
