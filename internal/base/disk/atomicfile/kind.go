package atomicfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// This file recognizes what an existing file contains, by its first bytes and then by its name, so
// that an output never replaces a file of another kind.

// Kind is the kind of content of a file. Its text completes the phrase "the file contains".
type Kind string

// The kinds that farm writes.
const (
	Backup Kind = "a backup"
	Export Kind = "an exported namespace"
	// Data is text or a table, which can be compressed. The results of a job are of this kind.
	Data Kind = "text or a table"
)

// The kinds that no output replaces.
const (
	secret   Kind = "a key, token or certificate"
	nodeData Kind = "the data of a node"
	settings Kind = "settings"
	program  Kind = "a program"
	unknown  Kind = "binary data"
)

// KindError means that a file was left unchanged, because it has another kind of content than the
// output that was to replace it.
type KindError struct {
	Path        string
	Found, Want Kind
}

func (e *KindError) Error() string {
	return fmt.Sprintf("%s contains %s, and farm does not replace that with %s: choose another name, or remove the file first", e.Path, e.Found, e.Want)
}

// CheckReplace returns a *KindError if path is a regular file that is neither empty nor of this
// kind. It also returns an error for a file that it cannot read.
func (k Kind) CheckReplace(path string) error {
	info, err := os.Stat(path)
	hasNoContent := err == nil && (!info.Mode().IsRegular() || info.Size() == 0)
	if hasNoContent || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var existing Kind
	if err == nil {
		existing, err = kindOf(path)
	}
	switch {
	case err != nil:
		return fmt.Errorf("cannot check the content that would be replaced: %w", err)
	case existing != k:
		return &KindError{Path: path, Found: existing, Want: k}
	}
	return nil
}

const (
	// sniffBytes is the length of the beginning of a file that determines its kind.
	sniffBytes = 8 << 10
	// maxWindow limits the memory for decompressing that beginning, in bytes.
	maxWindow = 128 << 20
)

// kindOf returns the kind of an existing file. The name counts only if the content is not specific.
func kindOf(path string) (Kind, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, sniffBytes))
	if err != nil {
		return "", err
	}
	if bytes.HasPrefix(start, []byte(zstdMagic)) {
		start = decompressStart(io.MultiReader(bytes.NewReader(start), f))
	}
	if path, err = resolveSymlinks(path); err != nil {
		return "", err
	}
	kind := kindOfContent(start)
	if kind == Data || kind == unknown {
		return kindOfName(path, kind), nil
	}
	return kind, nil
}

// decompressStart returns the beginning of the content of a Zstandard file, as far as it is
// readable.
func decompressStart(r io.Reader) []byte {
	content, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil
	}
	defer content.Close()
	start, _ := io.ReadAll(io.LimitReader(content, sniffBytes))
	return start
}

const zstdMagic = "\x28\xb5\x2f\xfd"

// signatures are the first bytes of files. The first match applies.
var signatures = []struct {
	start string
	kind  Kind
}{
	{"farmback", Backup},
	{"age-encryption.org/v1\n-> scrypt ", secret}, // a passphrase protects keys, and never a backup
	{"age-encryption.org/", Backup},
	{"farmname", Export},
	{"#!", program},
	{"\x7fELF", program},
	{"\x1f\x8b", Data},   // gzip
	{"PK\x03\x04", Data}, // workbook
	{"PAR1", Data},       // Parquet
	{"\x93NUMPY", Data},  // array of NumPy
}

// secretText matches tokens, and the keys and certificates of age, PEM and SSH.
var secretText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)farm1-[a-z]+-[a-z2-7]{52}-|AGE-SECRET-KEY-|^age1[a-z0-9]{58}|^-----BEGIN [A-Z]|^(ssh|ecdsa)-[a-z0-9-]+ AAAA`)
})

func kindOfContent(start []byte) Kind {
	for _, s := range signatures {
		if bytes.HasPrefix(start, []byte(s.start)) {
			return s.kind
		}
	}
	if bytes.HasPrefix(start, []byte("\xff\xfe")) || bytes.HasPrefix(start, []byte("\xfe\xff")) {
		// Turn UTF-16 into ASCII, by dropping the byte order mark and the zero bytes.
		start = bytes.ReplaceAll(start[2:], []byte{0}, nil)
	}
	switch {
	case secretText().Match(start):
		return secret
	case bytes.IndexByte(start, 0) >= 0:
		return unknown
	}
	return Data
}

// extensions has the kinds that the content of a file does not show.
var extensions = map[string]Kind{".key": secret, ".secret": secret, ".token": secret, ".go": program, ".toml": settings}

// companions recognizes the data files of a farm that have no signature. Such a file counts only if
// its folder also has the companion, such as LOCK beside node.json.
var companions = map[string]string{
	"node.json": "LOCK", "state.db": "LOCK", "log-store": "lock", "raft.db": "lock",
	"nodes.json": "n1", "cluster.json": "n1", "embedded.json": "n1",
}

// kindOfName returns the kind that the path of a file shows, or fallback if it shows none.
func kindOfName(path string, fallback Kind) Kind {
	if k, ok := extensions[filepath.Ext(path)]; ok {
		return k
	}
	if companion, ok := companions[filepath.Base(path)]; ok {
		if _, err := os.Lstat(filepath.Join(filepath.Dir(path), companion)); err == nil {
			return nodeData
		}
	}
	return fallback
}
