package backup

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
)

// MaxKeyBytes is the greatest size of the text that ReadKeys accepts.
const MaxKeyBytes = 64 << 10

// AgeKey is a key in the format of age. A public key can only encrypt, and a secret key can also
// decrypt.
type AgeKey struct {
	public age.Recipient
	secret age.Identity // nil in a public key
}

// NewKey returns the texts of a new secret key and of its public key.
func NewKey() (secret, public string, err error) {
	id, err := age.GenerateX25519Identity() //nolint:staticcheck // a post-quantum public key is too long to read out, and needs age 1.3
	if err != nil {
		return "", "", err
	}
	return id.String(), id.Recipient().String(), nil
}

// ReadKeys reads at least one public or secret key, one on each line. It skips empty lines and
// lines that begin with '#'. Its errors never contain the text.
func ReadKeys(r io.Reader) (keys []AgeKey, err error) {
	text, err := io.ReadAll(io.LimitReader(r, MaxKeyBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > MaxKeyBytes {
		return nil, fmt.Errorf("a file with keys can have at most %d bytes", MaxKeyBytes)
	}
	const byteOrderMark = "\ufeff"
	for i, line := range strings.Split(strings.TrimPrefix(string(text), byteOrderMark), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, ok := parseKey(line)
		if !ok {
			return nil, fmt.Errorf(`line %d is not a key from "farm backup key" or age-keygen, or has a typo`, i+1)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("it contains no key")
	}
	return keys, nil
}

func parseKey(line string) (key AgeKey, ok bool) {
	if id, err := age.ParseX25519Identity(line); err == nil {
		return AgeKey{public: id.Recipient(), secret: id}, true
	}
	if id, err := age.ParseHybridIdentity(line); err == nil {
		return AgeKey{public: id.Recipient(), secret: id}, true
	}
	if list, err := age.ParseRecipients(strings.NewReader(line)); err == nil { //nolint:staticcheck // users have X25519 keys
		return AgeKey{public: list[0]}, true
	}
	return AgeKey{}, false
}

func recipients(keys []AgeKey) (list []age.Recipient) {
	for _, k := range keys {
		if k.public != nil { // a zero AgeKey is skipped, and age refuses a list that stays empty
			list = append(list, k.public)
		}
	}
	return list
}

// decrypt returns the content of an age file.
func decrypt(r io.Reader, keys []AgeKey) (io.Reader, error) {
	var secrets []age.Identity
	for _, k := range keys {
		if k.secret != nil {
			secrets = append(secrets, k.secret)
		}
	}
	if len(secrets) == 0 {
		return nil, fmt.Errorf("%w: it needs the file with the secret key (--key)", ErrKey)
	}
	plain, err := age.Decrypt(r, secrets...)
	if _, isOtherKey := errors.AsType[*age.NoIdentityMatchError](err); isOtherKey {
		return nil, fmt.Errorf("%w: it was encrypted for another key", ErrKey)
	}
	if err != nil {
		return nil, damaged(err)
	}
	return plain, nil
}
