package here

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"farm/internal/api"
)

// Two jobs must not run the same command line in one folder at once, because both would write the
// same files. Several inputs of one job may have the same line, such as repetitions of an
// experiment. All jobs of a folder share the file .gitignore beside their marks, so the locks lie
// in that file, far behind its end. Each line has a range of bytes, and each job a byte in that
// range. An attempt takes a shared lock of its byte, and then tests the rest of the range. Of two
// attempts that do so at the same time, at least one finds the lock of the other.
const (
	lineRanges = 1 << 38 // number of ranges
	rangeBytes = 1 << 24 // size of each range
)

// ErrOtherJob is an error of ClaimLine.
var ErrOtherJob = errors.New("another job runs the same command line in this folder")

// ClaimLine keeps other jobs from running a command line with the same variables and arguments,
// until the caller closes the returned file. It does not wait. It returns no file and no error if
// somebody has removed the .gitignore with the locks, or made it unreadable.
func ClaimLine(h *api.Here, work *api.Work) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(filepath.Dir(h.Mark.Path), ignoreName), os.O_RDONLY|openSafely, 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	// Range 0 is left out, because it has the content of the file.
	line := fmt.Sprintf("%d %q %q %q", h.Folder.Inode, work.Argv, work.Env, work.Args)
	rangeStart := (1 + hashBelow(lineRanges, line)) * rangeBytes
	// The job's byte is never at an end of the range. The rest on that side would have the length
	// 0, which means "to the end of the file" for a lock.
	jobByte := rangeStart + 1 + hashBelow(rangeBytes-2, h.Mark.Path)
	switch alone, err := lockByteAndTestRange(f, jobByte, rangeStart, rangeStart+rangeBytes); {
	case err != nil:
		return nil, errors.Join(err, f.Close())
	case !alone:
		return nil, errors.Join(ErrOtherJob, f.Close())
	}
	return f, nil
}

func hashBelow(limit uint64, text string) int64 {
	sum := sha256.Sum256([]byte(text))
	return int64(binary.BigEndian.Uint64(sum[:]) % limit)
}
