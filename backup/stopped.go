package backup

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"

	"farm/internal/base/disk/datafolder"
	"farm/replica"
)

// Stopped is a farm whose nodes do not run. None of them can start until Close.
type Stopped struct {
	// Panic describes the panic of the scheduler that has ended the replay, and PanicEntry is its
	// log entry. Backups end before that entry. Both are zero if the whole log was replayed.
	Panic      error
	PanicEntry uint64
	// Doubt is the reason why acknowledged changes may be missing, for example that the folders are
	// no majority of the voters. It is empty if the folders prove that backups are complete.
	Doubt string
	// Version becomes Description.Version. The caller can set it.
	Version string

	farm *replica.Salvaged
}

// OpenStopped reads the data folders of stopped nodes, and changes none of them. The folder of a
// local or embedded farm stands for all its nodes. OpenStopped replays the log up to the first
// entry at which the scheduler panics, so it can save a farm whose nodes end with exit code 73.
//
// It needs temporary space for two states and all logs. It fails if a node runs, if the folders
// belong to different farms, or if they lack chunks. The caller must look at [Stopped.Doubt], and
// call Close.
func OpenStopped(ctx context.Context, dirs ...string) (*Stopped, error) {
	var nodes []string
	for _, dir := range dirs {
		found, err := nodeFolders(dir)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, found...)
	}
	farm, err := replica.Salvage(ctx, nodes)
	if err != nil {
		return nil, err
	}
	s := &Stopped{Doubt: farm.Doubt, farm: farm}
	if farm.Panic != nil {
		s.Panic, s.PanicEntry = farm.Panic, farm.Panic.Entry
	}
	return s, nil
}

// nodeFolders returns the data folders of the nodes if dir has a local or embedded farm. Otherwise
// it returns only dir.
func nodeFolders(dir string) (nodes []string, err error) {
	// The folder of the first node is the only marker that all local farms have, even restored ones.
	if !datafolder.OfNode(filepath.Join(dir, firstLocalNode)) {
		return []string{dir}, nil
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if path := filepath.Join(dir, f.Name()); datafolder.Uses(dir, f.Name()) && datafolder.OfNode(path) {
			nodes = append(nodes, path)
		}
	}
	return nodes, err
}

// Save is like the function [Save].
func (s *Stopped) Save(ctx context.Context, w io.Writer, keys ...AgeKey) (*Description, error) {
	return saveTo(ctx, s, w, keys)
}

// SaveFile is like the function [SaveFile].
func (s *Stopped) SaveFile(ctx context.Context, path string, keys ...AgeKey) (*Description, error) {
	return saveFile(ctx, s, path, keys)
}

// SaveInFolder is like the function [SaveInFolder].
func (s *Stopped) SaveInFolder(ctx context.Context, dir string, keep int, keys ...AgeKey) (d *Description, path string, err error) {
	return saveInFolder(ctx, s, dir, keep, keys)
}

// Close removes the temporary files, and unlocks the folders.
func (s *Stopped) Close() error { return s.farm.Close() }

func (s *Stopped) open(ctx context.Context) (io.ReadCloser, error) {
	h, snapshot, err := s.farm.OpenBackup(ctx)
	if err != nil {
		return nil, err
	}
	h.Version = s.Version
	return readCloser{Reader: io.MultiReader(bytes.NewReader(h.Encode()), snapshot), Closer: snapshot}, nil
}

// confirm does nothing, because no node could record the backup.
func (*Stopped) confirm(context.Context, *Description) {}

type readCloser struct {
	io.Reader
	io.Closer
}
