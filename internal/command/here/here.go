// Package here lets the commands of a job run in the folder of its client. It never starts a
// process.
//
// An equal path proves nothing, because each machine has its own /tmp, and people copy their
// folders. So the client creates a new file for each job, its mark:
//
//	FOLDER/.farm-here/.gitignore   keeps git quiet
//	FOLDER/.farm-here/NAME         the mark, with a random name
//
// A worker sees the same folder if it finds that mark, and if folder and mark have the client's
// inode numbers and times of creation. An earlier copy lacks the mark, and a later one has other
// numbers. The mark of a read-only folder lies in the home folder or the temporary folder instead.
//
// The mark also has a few bytes for each input. An attempt locks them and passes the lock to its
// processes, so that two attempts never run at the same time. It writes its number there, so that
// an earlier attempt cannot start after a later one.
//
// Two jobs must not run the same command line in one folder at once, because both would write the
// same files. So an attempt also takes a lock for its line, in the .gitignore that all jobs share.
//
// For the scheduler, each task requires a label, its need, that is unique to its job. Every worker
// counts as having that label until it ends an attempt as Elsewhere, which it does if Open finds
// another folder. A worker calls Open before each attempt.
//
// A local farm can have unfinished jobs with --here from earlier calls of farm. A client that starts
// such a farm first puts these jobs on hold, except detached ones. The nodes admit workers only
// after that, so the old jobs cannot write to the user's folder unasked.
package here

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/work/kinds"
)

const (
	// MarksName is the name of the folder with the marks.
	MarksName = ".farm-here"
	// maxPath is the greatest length of a path in bytes.
	maxPath = 4095
)

// ErrSpeculation is the reason why a job with --here cannot use --speculate.
var ErrSpeculation = errors.New("use either --here or --speculate: two attempts of one input would write the same files")

// Check returns an error if h, the description of a client's folder, is invalid for every worker.
func Check(h *api.Here) error {
	for _, path := range []string{h.GetFolder().GetPath(), h.GetMark().GetPath()} {
		if !filepath.IsAbs(path) || len(path) > maxPath {
			return fmt.Errorf("--here needs absolute paths of at most %d bytes, but has %.200q", maxPath, path)
		}
		if err := argv.Check([]string{path}); err != nil {
			return fmt.Errorf("--here cannot use this folder: %w", err)
		}
	}
	if filepath.Base(filepath.Dir(h.Mark.Path)) != MarksName {
		return errors.New("the mark of --here must lie in a folder " + MarksName)
	}
	return argv.CheckEnv(h.Env)
}

// Need returns the label that the tasks of a job require of a worker. It is unique to the job, so
// that a worker which cannot see the folder of one job is still tried for the others.
func Need(job string, h *api.Here) string {
	sum := sha256.Sum256([]byte(job + "\x00" + h.GetMark().GetPath()))
	return kinds.FolderNeed(hex.EncodeToString(sum[:10]))
}

// headerBytes is the size of a mark's header. The bytes for the inputs follow it.
const headerBytes = 1024

// Owner states to whom a mark belongs.
type Owner struct {
	Token, Job string // IDs
}

// title is the first line of the mark at a path. A file of another kind cannot pass for a mark,
// because it lacks that line.
func title(path string) string { return "mark " + filepath.Base(path) + " of farm run --here\n" }

func header(path string, o Owner) string { return title(path) + o.Token + "\n" + o.Job + "\n" }

// parseHeader is the reverse of header. start is the beginning of the file.
func parseHeader(path string, start []byte) (o Owner, ok bool) {
	rest, ok := strings.CutPrefix(string(start), title(path))
	lines := strings.SplitN(rest, "\n", 3)
	if !ok || len(lines) < 3 {
		return o, false
	}
	return Owner{Token: lines[0], Job: lines[1]}, true
}
