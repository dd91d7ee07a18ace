package catalog

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Mark is a lock on a file. It ends with its process, so a killed kernel leaves none behind.
type Mark struct {
	file *os.File
}

// Release removes the mark.
func (m *Mark) Release() {
	_ = syscall.Flock(int(m.file.Fd()), syscall.LOCK_UN) // a child shares the lock until its exec
	_ = m.file.Close()                                   // the file is empty
}

func (c *Catalog) lockPath(subject string) string {
	hash := sha256.Sum256([]byte(subject))
	return filepath.Join(c.dir, "locks", fmt.Sprintf("%x", hash[:12]))
}

// lock locks the file of a subject. how is the operation of flock.
func (c *Catalog) lock(subject string, how int) (*Mark, error) {
	path := c.lockPath(subject)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.EINTR
	for errors.Is(err, syscall.EINTR) {
		err = syscall.Flock(int(f.Fd()), how)
	}
	if err != nil {
		return nil, errors.Join(&fs.PathError{Op: "lock", Path: path, Err: err}, f.Close())
	}
	return &Mark{f}, nil
}

// isMarked reports whether a process has a shared lock for a subject.
func (c *Catalog) isMarked(subject string) bool {
	if _, err := os.Stat(c.lockPath(subject)); err != nil {
		return false
	}
	turn, err := c.lock("probe", syscall.LOCK_EX) // two probes at once would take each other for marks
	if err != nil {
		return true
	}
	defer turn.Release()
	probe, err := c.lock(subject, syscall.LOCK_EX|syscall.LOCK_NB)
	if err != nil {
		return true
	}
	probe.Release()
	return false
}

// MarkUsed notes that an open notebook uses a namespace.
func (c *Catalog) MarkUsed(namespace string) (*Mark, error) {
	return c.lock("namespace "+namespace, syscall.LOCK_SH)
}

// IsUsed reports whether an open notebook uses a namespace. In doubt it reports true.
func (c *Catalog) IsUsed(namespace string) bool { return c.isMarked("namespace " + namespace) }

// markOpen notes that a kernel runs for an entry.
func (c *Catalog) markOpen(e *entry) (*Mark, error) {
	return c.lock("notebook "+e.Name, syscall.LOCK_SH)
}

func (c *Catalog) isOpen(e *entry) bool { return c.isMarked("notebook " + e.Name) }
