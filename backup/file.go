package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"farm/internal/base/disk"
	"farm/internal/base/disk/atomicfile"
	"farm/tasks"
)

const (
	// nameLayout is the end of the name of a backup in a folder. The ID of the farm precedes it.
	nameLayout = "-20060102T150405Z.backup"
	// partialPrefix begins the name of a file while it is written.
	partialPrefix = ".farm-partial-"
	// abandonedAfter is the time without a write after which a partial file belongs to a dead
	// process.
	abandonedAfter = 24 * time.Hour
)

// SaveFile is Save for a file that only its owner can read. The file appears, or replaces an older
// backup, when it is complete and on disk. The error is tasks.ErrConflict if path has other content
// than a backup.
func SaveFile(ctx context.Context, c *tasks.Client, path string, keys ...AgeKey) (*Description, error) {
	return saveFile(ctx, runningFarm{c}, path, keys)
}

func saveFile(ctx context.Context, from source, path string, keys []AgeKey) (*Description, error) {
	if old, err := os.Stat(path); err == nil && !old.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: %s is not a regular file", tasks.ErrInvalid, path)
	}
	if err := atomicfile.Backup.CheckReplace(path); err != nil {
		return nil, fmt.Errorf("%w: %w", tasks.ErrConflict, err)
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return saveAs(ctx, from, filepath.Dir(path), keys, func(*Description) string { return path })
}

// SaveInFolder is SaveFile for a file that is named after the farm and the time. If keep is
// positive, it then removes the oldest backups of this farm from the folder, so that keep of them
// remain.
func SaveInFolder(ctx context.Context, c *tasks.Client, dir string, keep int, keys ...AgeKey) (d *Description, path string, err error) {
	return saveInFolder(ctx, runningFarm{c}, dir, keep, keys)
}

func saveInFolder(ctx context.Context, from source, dir string, keep int, keys []AgeKey) (d *Description, path string, err error) {
	if err := disk.MkdirAllSynced(filepath.Clean(dir)); err != nil {
		return nil, "", err
	}
	d, err = saveAs(ctx, from, dir, keys, func(d *Description) string {
		path = filepath.Join(dir, d.Cluster+d.Taken.UTC().Format(nameLayout))
		return path
	})
	if err != nil {
		return nil, "", err
	}
	if keep > 0 {
		if err := prune(path, d.Cluster, keep); err != nil {
			return d, path, fmt.Errorf("%s is complete, but older backups remain: %w", path, err)
		}
	}
	return d, path, nil
}

// saveAs writes a backup into a temporary file in dir, syncs it, and renames it to the result of
// finalPath. That is a function, because the name can depend on the header of the backup.
func saveAs(ctx context.Context, from source, dir string, keys []AgeKey, finalPath func(*Description) string) (*Description, error) {
	f, err := os.CreateTemp(dir, partialPrefix)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("create a file in %s: %w", dir, pathErr.Err)
	} else if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	d, err := receive(ctx, from, &syncingWriter{file: f}, keys)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return nil, err
	}
	if err := os.Rename(f.Name(), finalPath(d)); err != nil {
		return nil, err
	}
	if err := disk.SyncFolder(dir); err != nil {
		return d, err
	}
	from.confirm(ctx, d)
	return d, nil
}

// syncBytes is the number of bytes after which a syncingWriter waits for the disk.
const syncBytes = 8 << 20

// syncingWriter syncs a file in small steps. One large sync would stall a node on the same disk.
type syncingWriter struct {
	file     *os.File
	unsynced int
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.unsynced += n
	if err == nil && w.unsynced >= syncBytes {
		w.unsynced = 0
		err = w.file.Sync()
	}
	return n, err
}

// prune removes abandoned partial files, and all backups of a farm except for the new one and
// keep-1 others. The new one stays even if a wrong clock has given it an old name.
func prune(newest, cluster string, keep int) error {
	dir := filepath.Dir(newest)
	files, err := os.ReadDir(dir)
	for _, f := range slices.Backward(files) { // the names sort by time, so the newest comes first
		info, statErr := f.Info() // fails if the file has vanished
		if statErr != nil || !info.Mode().IsRegular() || f.Name() == filepath.Base(newest) {
			continue
		}
		remove := false
		switch {
		case strings.HasPrefix(f.Name(), partialPrefix):
			remove = time.Since(info.ModTime()) > abandonedAfter
		case isBackupOf(f.Name(), cluster):
			keep-- // the new backup is one of keep
			remove = keep <= 0
		}
		if remove {
			err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return err
}

func isBackupOf(name, cluster string) bool {
	date, found := strings.CutPrefix(name, cluster)
	_, err := time.Parse(nameLayout, date)
	return found && err == nil
}
