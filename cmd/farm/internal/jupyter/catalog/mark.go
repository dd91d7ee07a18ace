package catalog

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"farm/internal/base/disk"
)

// Mark is a lock on a file, by which a kernel shows other kernels that it uses a subject, such as a
// namespace or a notebook. It ends with its process, so a killed kernel leaves none behind.
type Mark struct {
	file *os.File
}

// Release removes the mark.
func (m *Mark) Release() {
	_ = disk.ReleaseLock(m.file) // the file is empty
}

func (c *Catalog) lockPath(subject string) string {
	hash := sha256.Sum256([]byte(subject))
	return filepath.Join(c.dir, "locks", fmt.Sprintf("%x", hash[:12]))
}

// lock locks the file of a subject. take is disk.WaitLock or disk.TryLock.
func (c *Catalog) lock(subject string, take func(*os.File, disk.LockMode) error, mode disk.LockMode) (*Mark, error) {
	path := c.lockPath(subject)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := take(f, mode); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Mark{f}, nil
}

// isMarked reports whether a process has a shared lock for a subject. It probes with an exclusive
// lock, which then fails. After an error it reports true.
func (c *Catalog) isMarked(subject string) bool {
	if _, err := os.Stat(c.lockPath(subject)); err != nil {
		return false
	}
	// Only one process probes at a time, because two probes would mistake each other for marks.
	probeLock, err := c.lock("probe", disk.WaitLock, disk.ExclusiveLock)
	if err != nil {
		return true
	}
	defer probeLock.Release()
	probe, err := c.lock(subject, disk.TryLock, disk.ExclusiveLock)
	if err != nil {
		return true
	}
	probe.Release()
	return false
}

// MarkUsed records that an open notebook uses a namespace.
func (c *Catalog) MarkUsed(namespace string) (*Mark, error) {
	return c.lock("namespace "+namespace, disk.WaitLock, disk.SharedLock)
}

// IsUsed reports whether an open notebook uses a namespace. In doubt it reports true.
func (c *Catalog) IsUsed(namespace string) bool { return c.isMarked("namespace " + namespace) }

// markOpen records that a kernel runs for an entry.
func (c *Catalog) markOpen(e *entry) (*Mark, error) {
	return c.lock("notebook "+e.Name, disk.WaitLock, disk.SharedLock)
}

func (c *Catalog) isOpen(e *entry) bool { return c.isMarked("notebook " + e.Name) }
