package chunkdir

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"farm/internal/chunk"
)

// A sender on the machine of a node can stage a chunk: it writes the file under a temporary name,
// and sends only that name. The node looks at the file with FindStaged, and Write then syncs and
// renames it. Whoever can stage a file could also replace any other file of the node, so the node
// trusts a staged file like one that it has written itself.
//
// Removing a staged file is always safe, because the sender keeps the bytes until it has an answer.

// The name of a staged file consists of stagedPrefix, the hash, "-", and a random text of the
// characters in randomAlphabet.
const (
	stagedPrefix   = "staged-"
	randomAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
)

// Stage writes a chunk to a new file, and returns the name of the file. The node must have called
// Create. The caller must call Unstage after the node's answer. The node does not read the file, so
// Stage returns ErrDamaged for a chunk whose bytes have changed since they were hashed.
func (d *Dir) Stage(c chunk.Chunk) (name string, err error) {
	if !c.Intact() {
		return "", ErrDamaged
	}
	name = fmt.Sprintf("%s%x-%s", stagedPrefix, c.Hash, rand.Text())
	f, err := createFile(filepath.Join(d.path, name))
	if err != nil {
		return "", err
	}
	if err := errors.Join(d.fill(f, c), f.Close()); err != nil {
		d.Unstage(name)
		return "", err
	}
	return name, nil
}

// Unstage removes a staged file, unless the node has taken it.
func (d *Dir) Unstage(name string) {
	_ = os.Remove(filepath.Join(d.path, name)) // RemoveStaged tries again
}

// FindStaged returns the chunk in a staged file, without its bytes.
func (d *Dir) FindStaged(name string) (chunk.Chunk, error) {
	rest, hasPrefix := strings.CutPrefix(name, stagedPrefix)
	digits, random, _ := strings.Cut(rest, "-")
	hash, err := hex.DecodeString(digits)
	hasHash := err == nil && len(hash) == chunk.HashBytes
	hasRandomText := strings.Trim(random, randomAlphabet) == "" // so the name cannot lead out of the folder
	if !hasPrefix || !hasHash || !hasRandomText {
		return chunk.Chunk{}, fmt.Errorf("%.120q is not the name of a staged file", name)
	}
	info, err := os.Stat(filepath.Join(d.path, name))
	if err != nil {
		return chunk.Chunk{}, err
	}
	return chunk.Chunk{Hash: chunk.Hash(hash), Staged: name, StagedBytes: int(info.Size())}, nil
}

// PeekStaged fills a buffer with the first bytes of a chunk from FindStaged.
func (d *Dir) PeekStaged(c chunk.Chunk, buffer []byte) error {
	f, err := os.Open(filepath.Join(d.path, c.Staged))
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.ReadFull(f, buffer)
	return err
}

// ReadStaged returns a chunk from FindStaged with its bytes instead of its file. It checks them
// like ReadWithChecksum.
func (d *Dir) ReadStaged(c chunk.Chunk) (chunk.Chunk, error) {
	return readIntact(filepath.Join(d.path, c.Staged), c.Hash)
}

// adopt gives a staged file the name of its chunk.
func (d *Dir) adopt(c chunk.Chunk) error {
	staged, err := os.OpenFile(filepath.Join(d.path, c.Staged), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(staged.Sync(), staged.Close()); err != nil {
		return err
	}
	return os.Rename(staged.Name(), d.Path(c.Hash))
}

// RemoveStaged removes the staged files that have at least the given age. Killed senders leave such
// files.
func (d *Dir) RemoveStaged(age time.Duration) error {
	return d.eachName(func(names []string) error {
		for _, name := range names {
			if !strings.HasPrefix(name, stagedPrefix) {
				continue
			}
			info, err := os.Lstat(filepath.Join(d.path, name))
			if err == nil && time.Since(info.ModTime()).Abs() >= age {
				d.Unstage(name)
			}
		}
		return nil
	})
}
