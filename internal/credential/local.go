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
// secure the farm. The parameter open asks for an open farm instead, and the result is then nil.
func LocalSecret(dir string, open bool) (*Token, error) {
	path := SecretPath(dir)
	t, err := ReadFile(path)
	// n1 is the data folder of the first node.
	node := filepath.Join(dir, "n1")
	_, trustErr := os.Stat(filepath.Join(node, TrustFile))
	isSecured := trustErr == nil
	switch missing := errors.Is(err, fs.ErrNotExist); {
	// A secured node without the secret means that "farm secure" has begun. That is no error,
	// because the user may need to finish it.
	case open && isSecured && !missing:
		return nil, fmt.Errorf("the farm in %s is secured, and cannot be opened again", dir)
	case open:
		return nil, nil
	case missing && isSecured:
		return nil, fmt.Errorf(`%s is missing: restore it with "farm secret recover --data %s %[1]s"`, path, node)
	case missing:
		t = NewFounder()
		err = WriteFile(path, t)
	}
	return &t, err
}
