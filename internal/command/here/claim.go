package here

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"farm/internal/api"
)

// This file is the worker's side: it checks the folder, and locks an input.

// Open returns the open mark if this process sees the same folder as the client, and can share
// locks with the other workers. Otherwise the error says why not, in words that can follow "worker
// W cannot use the folder F:".
func Open(h *api.Here) (*os.File, error) {
	f, err := open(h)
	if errors.Is(err, fs.ErrNotExist) {
		refreshNFSCache(h.Folder.Path)
		marksFolder := filepath.Dir(h.Mark.Path)
		refreshNFSCache(filepath.Dir(marksFolder))
		refreshNFSCache(marksFolder)
		f, err = open(h)
	}
	return f, err
}

// refreshNFSCache opens a folder, so that a client of NFS forgets its cached answer that an entry
// does not exist.
func refreshNFSCache(folder string) {
	if f, err := os.OpenFile(folder+"/.", os.O_RDONLY, 0); err == nil {
		_ = f.Close()
	}
}

func open(h *api.Here) (*os.File, error) {
	folder, err := identify(h.Folder.Path)
	if err != nil {
		return nil, err
	}
	mark, err := identify(h.Mark.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("it has another folder with that path, or the job's mark was removed (%w)", err)
	case err != nil:
		return nil, err
	case !isSameFile(folder, h.Folder) || !isSameFile(mark, h.Mark):
		return nil, errors.New("it has a copy of that folder, or its file system changes the numbers of inodes")
	}
	if err := checkStorage(h); err != nil {
		return nil, err
	}
	f, _, err := openMark(h.Mark.Path, os.O_RDWR)
	return f, err
}

// isSameFile reports whether two machines describe the same file. NFS often has no times of
// creation.
func isSameFile(a, b *api.FileID) bool {
	return a.Inode == b.Inode && (a.Created == b.Created || a.Created == 0 || b.Created == 0)
}

// checkStorage returns an error if the file systems of this machine do not suit a job whose mark it
// has found.
func checkStorage(h *api.Here) error {
	// The client sets Host if only its own machine may run the job.
	if h.Host != "" {
		if host, _ := os.Hostname(); host != h.Host {
			return fmt.Errorf("only workers on %s can, where the folder is read-only on a local disk, or has locks that no other machine sees", h.Host)
		}
		return nil
	}
	if storageOf(h.Mark.Path) == unsharedLocks {
		return errors.New("its file system keeps locks from other machines; mount NFS without nolock and local_lock, and Lustre with flock")
	}
	// The mark of a read-only folder lies elsewhere, such as in a shared home folder. Finding that
	// mark does not prove that a folder on a local disk is the client's.
	markIsInFolder := filepath.Dir(filepath.Dir(h.Mark.Path)) == filepath.Clean(h.Folder.Path)
	if !markIsInFolder && storageOf(h.Folder.Path) == localDisk {
		return errors.New("it has a local folder with that path")
	}
	return nil
}

// Attempt names one attempt for an input of a job.
type Attempt struct {
	Input  uint64 // position in the job
	Order  uint64 // sequence number of the task; a retry of the job gives a greater one
	Number uint32 // of the attempt within its task
}

const (
	// inputBytes is the size of the part of a mark for one input. It has the Order (8 bytes) and
	// the Number (4 bytes) of the newest attempt.
	inputBytes = 16
	// maxInputs keeps the offsets in a mark within the limits of file systems.
	maxInputs = 1 << 36
)

// Errors of Claim.
var (
	ErrBusy       = errors.New("an earlier attempt for this input still runs, perhaps on a worker that is stopped or cut off")
	ErrSuperseded = errors.New("a later attempt for this input has already started")
	ErrPosition   = fmt.Errorf("a job with --here can have at most %d inputs", uint64(maxInputs))
)

// Claim locks the bytes of an input in a mark that Open has returned, without waiting, and records
// the attempt there. The lock lasts until all processes have closed that file.
func Claim(mark *os.File, attempt Attempt) error {
	if attempt.Input >= maxInputs {
		return ErrPosition
	}
	offset := headerBytes + int64(attempt.Input)*inputBytes
	switch locked, err := tryLock(mark, offset, inputBytes); {
	case err != nil:
		return err
	case !locked:
		return ErrBusy
	}
	// In big-endian order, the bytes of a later attempt compare as greater.
	var newest, current [inputBytes]byte
	binary.BigEndian.PutUint64(current[:], attempt.Order)
	binary.BigEndian.PutUint32(current[8:], attempt.Number)
	_, _ = mark.ReadAt(newest[:], offset) // before the first attempt, the read fails and leaves zeros
	if bytes.Compare(newest[:], current[:]) > 0 {
		return ErrSuperseded
	}
	// A failed write is no error: the lock works anyway, and the command may be meant to free a
	// full disk.
	_, _ = mark.WriteAt(current[:], offset)
	return nil
}
