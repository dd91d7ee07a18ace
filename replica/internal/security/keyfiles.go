package security

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"farm/internal/base/disk"
	"farm/internal/credential"
	"farm/scheduler/record"
)

// Files in the data folder. Each ends with the CRC-32 of its content.
const (
	KeyFile   = "node.key"           // secret of the node
	TrustFile = credential.TrustFile // newest record.Trust that the node knows; missing in an open farm
)

// writeChecked writes a file durably, with the checksum behind the content.
func writeChecked(dir, name string, content []byte) error {
	return disk.WriteSynced(filepath.Join(dir, name), binary.BigEndian.AppendUint32(content, crc32.ChecksumIEEE(content)))
}

// readChecked returns the content that writeChecked has written, or nil if the file does not exist.
func readChecked(dir, name string) ([]byte, error) {
	path := filepath.Join(dir, name)
	b, err := os.ReadFile(path)
	switch size := len(b) - crc32.Size; {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case size <= 0 || binary.BigEndian.Uint32(b[size:]) != crc32.ChecksumIEEE(b[:size]):
		return nil, fmt.Errorf("%s is damaged: remove the node, and let it join again with an empty folder", path)
	default:
		return b[:size], nil
	}
}

// ReadKeys returns the secret and the trust in a data folder. The secret is nil if the node has
// none yet.
func ReadKeys(dir string) (*credential.Secret, *record.Trust, error) {
	key, keyErr := readChecked(dir, KeyFile)
	encodedTrust, trustErr := readChecked(dir, TrustFile)
	trust, decodeErr := record.DecodeTrust(encodedTrust)
	switch err := errors.Join(keyErr, trustErr, decodeErr); {
	case err != nil:
		return nil, nil, err
	case len(key) == len(credential.Secret{}):
		return (*credential.Secret)(key), trust, nil
	case encodedTrust != nil: // the folder has a trust, but no key
		return nil, nil, fmt.Errorf("%s is missing: remove the node, and let it join again with an empty folder", filepath.Join(dir, KeyFile))
	}
	return nil, trust, nil
}

// ErrOpen means that a data folder does not belong to a secured farm.
var ErrOpen = errors.New("this is not the data folder of a node of a secured farm")

// NodeToken returns a token with the key of the node in a data folder. The token has all rights
// while the node is a member. The node may be running.
func NodeToken(dir string) (string, error) {
	secret, trust, err := ReadKeys(dir)
	if err != nil {
		return "", err
	}
	if trust.Stage < record.StageTokens {
		return "", fmt.Errorf("%s: %w", dir, ErrOpen)
	}
	return credential.Token{Role: string(record.RoleAdmin), Authority: AuthorityOf(trust).Fingerprints()[0], Secret: *secret}.Text(), nil
}
