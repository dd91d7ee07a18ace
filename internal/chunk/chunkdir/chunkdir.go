// Package chunkdir keeps chunks as plain files in the data folder of a node. The name of a file is
// the hash of its content, in hexadecimal.
//
// A file gets its name only after its content is on disk, and nothing writes to it afterwards. So a
// crash leaves each chunk complete or absent, and several folders can share a file through hard
// links.
//
// The package does not know which chunks a farm needs.
package chunkdir

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"farm/internal/base/disk"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
)

// Name is the name of the folder with the chunks, inside a data folder.
const Name = "chunks"

const (
	temporaryPrefix = "new-"
	// parallelWrites is the number of files that one call writes at a time, so that their syncs
	// share the work of the disk.
	parallelWrites = 16
	namesPerRead   = 1024
	// writeBytes limits one write. Linux gives a longer one huge pages of its cache, which are slow
	// to get in a virtual machine.
	writeBytes = 64 << 10
)

// ErrDamaged means that the content of a file does not have the hash in its name.
var ErrDamaged = errors.New("the chunk does not match its hash")

// Dir is the folder with the chunks of one node. It exists from the first chunk on. Its methods are
// safe for concurrent use.
type Dir struct {
	data string // the node's data folder
	path string // the folder of the chunks in it

	mu      sync.Mutex
	created bool // the folder exists, and its entry in the data folder is synced
}

// In returns the Dir of a data folder.
func In(data string) *Dir { return &Dir{data: data, path: filepath.Join(data, Name)} }

// Path returns the path of a chunk's file.
func (d *Dir) Path(h chunk.Hash) string { return filepath.Join(d.path, hex.EncodeToString(h[:])) }

func (d *Dir) temporaryPath() string { return filepath.Join(d.path, temporaryPrefix+rand.Text()) }

// Create creates the folder if it does not exist.
func (d *Dir) Create() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := os.Mkdir(d.path, 0o700)
	if err == nil {
		d.created = false // a new folder needs a sync, also if an earlier one had it
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if d.created {
		return nil
	}
	// If this process runs as root, it gives the new folder to the owner of the data folder.
	err = disk.OwnerOf(d.data).Give(d.data, func(name string) bool { return name == Name })
	if err := errors.Join(err, disk.SyncFolder(d.data)); err != nil {
		return err
	}
	d.created = true
	return nil
}

// Write stores chunks, and replaces their files if those are damaged. If it returns nil, the chunks
// survive a power failure. The caller must have checked their hashes.
func (d *Dir) Write(chunks []chunk.Chunk) error {
	if err := d.Create(); err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(parallelWrites)
	for _, c := range chunks {
		g.Go(func() error { return d.write(c) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	// Sync the folder also for existing files, whose writer may not have synced the folder yet.
	return disk.SyncFolder(d.path)
}

// write stores one chunk. The caller must sync the folder.
func (d *Dir) write(c chunk.Chunk) error {
	if c.Staged == "" && d.has(c) {
		return nil
	}
	if err := failpoint.Err("chunk.write"); err != nil {
		return err
	}
	if c.Staged != "" { // a sender on this machine has written the file under a temporary name
		return d.adopt(c)
	}
	f, err := createFile(d.temporaryPath())
	if err != nil {
		return err
	}
	err = errors.Join(d.fill(f, c), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), d.Path(c.Hash))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// has reports whether the file of a chunk has the right bytes.
func (d *Dir) has(c chunk.Chunk) bool {
	present, err := readFile(d.Path(c.Hash))
	return err == nil && bytes.Equal(present.Bytes, c.Bytes)
}

func createFile(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// fill gives a new file its content, checksum and owner.
func (d *Dir) fill(f *os.File, c chunk.Chunk) error {
	writeChecksum(f, c.Checksum)
	for piece := range slices.Chunk(c.Bytes, writeBytes) {
		if _, err := f.Write(piece); err != nil {
			return err
		}
	}
	return disk.OwnerOf(d.data).GiveFile(f)
}

// Link is like Write, but shares the files of another folder on the same file system. The caller
// must have checked those files.
func (d *Dir) Link(from *Dir, hashes []chunk.Hash) error {
	if err := d.Create(); err != nil {
		return err
	}
	for _, h := range hashes {
		err := os.Link(from.Path(h), d.Path(h))
		if errors.Is(err, fs.ErrExist) {
			err = d.relink(from, h)
		}
		if err != nil {
			return err
		}
	}
	return disk.SyncFolder(d.path)
}

// relink replaces a file, which may be damaged, with a link to the same chunk in another folder.
func (d *Dir) relink(from *Dir, h chunk.Hash) error {
	temporary := d.temporaryPath()
	if err := os.Link(from.Path(h), temporary); err != nil {
		return err
	}
	defer os.Remove(temporary) // a rename keeps both names if they belong to the same file
	return os.Rename(temporary, d.Path(h))
}

// Sync makes the chunks that Size or Read have found survive a power failure.
func (d *Dir) Sync() error {
	if err := d.Create(); err != nil {
		return err
	}
	return disk.SyncFolder(d.path)
}

// Read returns a chunk, and checks its hash. The error can be fs.ErrNotExist or ErrDamaged.
func (d *Dir) Read(h chunk.Hash) ([]byte, error) {
	c, err := readFile(d.Path(h))
	if err != nil {
		return nil, err
	}
	if chunk.HashOf(c.Bytes) != h {
		return nil, fmt.Errorf("%s: %w", d.Path(h), ErrDamaged)
	}
	return c.Bytes, nil
}

// ReadWithChecksum is like Read, but does not hash a file whose checksum is right.
func (d *Dir) ReadWithChecksum(h chunk.Hash) ([]byte, error) {
	c, err := readIntact(d.Path(h), h)
	return c.Bytes, err
}

// readIntact reads a chunk from a file, and checks its checksum or else its hash.
func readIntact(path string, h chunk.Hash) (chunk.Chunk, error) {
	c, err := readFile(path)
	if err != nil {
		return chunk.Chunk{}, err
	}
	c.Hash = h
	if !c.Intact() {
		return chunk.Chunk{}, fmt.Errorf("%s: %w", path, ErrDamaged)
	}
	return c, nil
}

// readFile returns the bytes of a file with their checksum. It reads at most one byte more than a
// chunk can have. A file that is marked as damaged gets no checksum, so that the caller hashes it.
func readFile(path string) (c chunk.Chunk, err error) {
	f, err := os.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return c, err
	}
	c.Bytes = make([]byte, min(info.Size(), chunk.MaxLongBytes+1))
	if _, err := io.ReadFull(f, c.Bytes); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	if info.Mode().Perm() != damagedMode {
		c.Checksum = readChecksum(f)
	}
	return c, nil
}

// Size returns the size of a chunk's file, and whether the file exists. It does not read the
// content. The size of a file that MarkDamaged has marked is 0.
func (d *Dir) Size(h chunk.Hash) (size uint64, exists bool) {
	info, err := os.Stat(d.Path(h))
	if err != nil {
		return 0, false
	}
	if info.Mode().Perm() == damagedMode {
		return 0, true
	}
	return uint64(info.Size()), true
}

// damagedMode is the permission that marks a file as damaged.
const damagedMode = 0o400

// MarkDamaged lets later processes notice a damaged file without reading all files. The mark is
// only a reason to read the file, because an intact file can have replaced the damaged one just
// before.
func (d *Dir) MarkDamaged(h chunk.Hash) {
	_ = os.Chmod(d.Path(h), damagedMode) // without the mark, the next read finds the damage again
}

// Remove removes a chunk, if it exists. A power failure can bring it back.
func (d *Dir) Remove(h chunk.Hash) error {
	if err := os.Remove(d.Path(h)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// List calls visit with the hashes of the files, some at a time, and returns its first error.
func (d *Dir) List(visit func([]chunk.Hash) error) error {
	return d.eachName(func(names []string) error {
		var hashes []chunk.Hash
		for _, name := range names {
			if b, err := hex.DecodeString(name); err == nil && len(b) == chunk.HashBytes {
				hashes = append(hashes, chunk.Hash(b))
			}
		}
		return visit(hashes)
	})
}

// RemoveUnfinished removes the temporary and staged files that a crash has left. The node must not
// write meanwhile.
func (d *Dir) RemoveUnfinished() error {
	return d.eachName(func(names []string) (err error) {
		for _, name := range names {
			if strings.HasPrefix(name, temporaryPrefix) {
				err = errors.Join(err, os.Remove(filepath.Join(d.path, name)))
			} else if strings.HasPrefix(name, stagedPrefix) {
				d.Unstage(name)
			}
		}
		return err
	})
}

// eachName calls visit with the names of all files, some at a time. A missing folder is empty.
func (d *Dir) eachName(visit func([]string) error) error {
	f, err := os.Open(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(namesPerRead)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := visit(names); err != nil {
			return err
		}
	}
}

// Empty reports whether the folder is known to have no files.
func (d *Dir) Empty() bool {
	// The callback runs only if the folder has an entry, and then ends the listing with an error.
	return d.eachName(func([]string) error { return fs.ErrExist }) == nil
}
