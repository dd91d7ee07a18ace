package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// This file creates files and folders that survive a power failure. If a function
// other than ReplaceFile returns without an error, its effect is on disk.

// SyncFolder writes the names in a folder to disk.
func SyncFolder(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MkdirAllSynced creates a folder and its missing parent folders. Only the owner can access them.
func MkdirAllSynced(dir string) error {
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := MkdirAllSynced(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncFolder(parent)
}

// WriteSynced creates or replaces a file. After a crash, the file has either the old or the new
// content. If root replaces a file, the file keeps its owner.
func WriteSynced(path string, content []byte) error {
	if err := replace(path, content, (*os.File).Sync); err != nil {
		return err
	}
	return SyncFolder(filepath.Dir(path))
}

// ReplaceFile is WriteSynced for caches and memos, and does not wait for the disk. Other processes
// read either the old or the new content, but a power failure can cut the file short.
func ReplaceFile(path string, content []byte) error {
	return replace(path, content, func(*os.File) error { return nil })
}

// replace writes a temporary file, calls sync on it, and renames it to path.
func replace(path string, content []byte, sync func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".tmp-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(content)
	if err := errors.Join(err, OwnerOf(path).GiveFile(f), sync(f), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
