// Package credential contains the cryptography of farm's connections: tokens, certificates, the
// client's side of TLS, and the files in which a user keeps tokens.
//
// A token contains a secret from which its bearer derives an Ed25519 key, and the fingerprint of
// the farm's certificate authority. In the TLS handshake the bearer first verifies the farm, and
// then proves that it has the key. The secret never travels, and the farm stores only the
// fingerprint of the public key.
package credential

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"farm/internal/base/disk"
)

// Fingerprint is the SHA-256 hash of a public key.
type Fingerprint = [sha256.Size]byte

// Secret is the random part of a token.
type Secret [16]byte

// NewSecret returns a random secret.
func NewSecret() (s Secret) {
	rand.Read(s[:])
	return s
}

// derive returns the key for one purpose.
func (s Secret) derive(purpose string) ed25519.PrivateKey {
	mac := hmac.New(sha256.New, s[:])
	mac.Write([]byte(purpose))
	return ed25519.NewKeyFromSeed(mac.Sum(nil))
}

func (s Secret) bearerKey() ed25519.PrivateKey    { return s.derive("farm holder") }
func (s Secret) authorityKey() ed25519.PrivateKey { return s.derive("farm authority") }

// Fingerprint returns the fingerprint by which a farm recognises the bearer of the secret.
func (s Secret) Fingerprint() Fingerprint { return fingerprint(s.bearerKey()) }

func fingerprint(key ed25519.PrivateKey) Fingerprint {
	return sha256.Sum256(key.Public().(ed25519.PublicKey))
}

// Token gives access to one farm.
type Token struct {
	Role      string // for people; the farm has its own record of the role
	Authority Fingerprint
	Secret    Secret
}

// NewFounder returns the token of a farm that does not exist yet. Its secret also determines the
// first authority, so that the first nodes recognise each other.
func NewFounder() Token {
	s := NewSecret()
	return Token{Role: "admin", Authority: fingerprint(s.authorityKey()), Secret: s}
}

// Founds reports whether the token is a founder's, from NewFounder: its own secret determines its
// authority.
func (t Token) Founds() bool { return t.Authority == fingerprint(t.Secret.authorityKey()) }

const (
	tokenPrefix   = "farm1"
	checksumBytes = 4
	maxTokenFile  = 4 << 10 // bytes
)

var encoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Text returns the token as users copy it: farm1-ROLE-AUTHORITY-SECRET. The last part ends with a
// checksum.
func (t Token) Text() string {
	public := tokenPrefix + "-" + t.Role + "-" + encoding.EncodeToString(t.Authority[:]) + "-"
	sum := sha256.Sum256(append([]byte(public), t.Secret[:]...))
	return public + encoding.EncodeToString(append(t.Secret[:], sum[:checksumBytes]...))
}

// Parse reads the result of Text, and ignores space around it. Its errors never contain the text.
func Parse(text string) (Token, error) {
	text = strings.TrimSpace(text)
	const numParts = 4 // prefix, role, authority, and secret with checksum
	parts := strings.SplitN(text, "-", numParts)
	if parts[0] != tokenPrefix {
		return Token{}, errors.New(`this is not a token: tokens begin with "farm1-", and come from "farm token create" or "farm secret create"`)
	}
	if len(parts) == numParts {
		t := Token{Role: parts[1]}
		authority, _ := encoding.DecodeString(parts[2]) // the comparison below finds all mistakes
		secret, _ := encoding.DecodeString(parts[3])
		copy(t.Authority[:], authority)
		copy(t.Secret[:], secret)
		if t.Text() == text {
			return t, nil
		}
	}
	return Token{}, errors.New("the token is incomplete or has a typo: copy it again")
}

// ReadFile returns the token in a file.
func ReadFile(path string) (Token, error) {
	b, err := disk.ReadFileOrPipe(path, maxTokenFile)
	if err != nil && tokenText.MatchString(path) { // err would reveal the secret
		return Token{}, errors.New("this is a token, but the name of a file is needed")
	} else if err != nil {
		return Token{}, err
	}
	return readToken(bytes.NewReader(b), path)
}

// tokenText matches a token with at least a part of its secret. The group is its public part.
var tokenText = regexp.MustCompile(`(` + tokenPrefix + `-\w+-[a-z2-7]{40,}-)[a-z2-7]+`)

// Conceal returns text without the secrets of the tokens in it.
func Conceal(text []byte) []byte {
	if !bytes.Contains(text, []byte(tokenPrefix+"-")) {
		return text
	}
	return tokenText.ReplaceAll(text, []byte("${1}..."))
}

// readToken returns the token in UTF-8 or UTF-16 text. Errors begin with name.
func readToken(r io.Reader, name string) (Token, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxTokenFile))
	if err != nil {
		return Token{}, err
	}
	for _, byteOrderMark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
		b = bytes.TrimPrefix(b, []byte(byteOrderMark))
	}
	t, err := Parse(strings.ReplaceAll(string(b), "\x00", "")) // a token is ASCII, so UTF-16 only adds zeros
	if err != nil {
		return t, fmt.Errorf("%s: %w", name, err)
	}
	return t, nil
}
