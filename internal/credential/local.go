package credential

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// TrustFile is the file that only the data folder of a secured node has.
const TrustFile = "trust.key"

// SecretPath returns the path of the secret of the local farm in dir.
func SecretPath(dir string) string { return filepath.Join(dir, "secret") }

// LocalSecret returns the token of the local farm whose nodes have their folders in dir. If the
// farm is new, or open and so without tokens, LocalSecret creates a secret, with which the nodes
// secure the farm. If wantOpen is set, the farm stays open, and the token is nil.
func LocalSecret(dir string, wantOpen bool) (*Token, error) {
	path := SecretPath(dir)
	token, err := ReadFile(path)
	secretMissing := errors.Is(err, fs.ErrNotExist)
	firstNode := filepath.Join(dir, "n1")
	_, trustErr := os.Stat(filepath.Join(firstNode, TrustFile))
	isSecured := trustErr == nil
	switch {
	case wantOpen && isSecured && !secretMissing:
		return nil, fmt.Errorf("the farm in %s is secured, and cannot be opened again", dir)
	case wantOpen:
		// This includes a secured node without the secret, which means that "farm secure" has
		// begun. That is no error, because the user may need to finish it.
		return nil, nil
	case secretMissing && isSecured:
		return nil, fmt.Errorf(`%s is missing: restore it with "farm secret recover --data %s %[1]s"`, path, firstNode)
	case secretMissing:
		token = NewFounder()
		err = WriteFile(path, token)
	}
	return &token, err
}
