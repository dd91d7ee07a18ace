package named

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"farm/internal/api"
	"farm/internal/base/disk"
)

// In "tool -o out {}", later inputs change the folder out after the earlier inputs have ended. That
// alone would make them all run again. So the client keeps a journal with the state of the folder
// at the end of the job. If the next job with the same command finds the folder in that state, it
// submits the hash that the earlier tasks have recorded. That hash is valid only for the tasks of
// that one job. Without the journal, the inputs run again.

// maxJournals is the number of commands that the user's cache folder has a journal for.
const maxJournals = 256

// journal has the common folders of the present job, and of the last job with the same command.
type journal struct {
	key            string    // name of its file
	last           jobRecord // of the last job, as read from the file
	next           jobRecord // of the present job, which end stores
	usesLastHashes bool      // the last job has changed a folder, which has not changed since
}

type jobRecord struct {
	Job      string
	Complete bool // no input can run again
	Folders  map[string]folderRecord
}

// folderRecord has states of a folder. They are 0 if it does not exist.
type folderRecord struct {
	Content    uint64 // the state that the job's tasks have recorded
	Start, End uint64 // the states before and after the job
}

func journalCache() disk.UserCache { return disk.UserCache{Name: "journals", Files: maxJournals} }

func readJournal(job Job) *journal {
	folder, _ := os.Getwd() // without it, the states still tell the folders apart
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %t", filepath.Clean(folder), job.Line, job.Here))
	j := &journal{key: hex.EncodeToString(sum[:]), next: jobRecord{Job: job.ID, Folders: map[string]folderRecord{}}}
	if json.Unmarshal(journalCache().Read(j.key), &j.last) != nil {
		j.last = jobRecord{}
	}
	return j
}

func folderState(ctx context.Context, path string) (uint64, error) {
	if !isFolder(path) {
		return 0, nil
	}
	return view{datesFolders: true}.state(ctx, path, api.NamedFile_TREE, maxCommonEntries)
}

// begin records the present state of a common name, which need not be a folder, and returns the
// hash that tasks get for it. isFromLastJob means that this is the hash from before the last job,
// because only that job has changed the folder since.
func (j *journal) begin(ctx context.Context, path string) (content uint64, isFromLastJob bool, err error) {
	state, err := folderState(ctx, path)
	if err != nil {
		return 0, false, err
	}
	content = state
	if last, found := j.last.Folders[path]; found && last.End == state {
		content = last.Content
	}
	j.next.Folders[path] = folderRecord{Content: content, Start: state}
	isFromLastJob = content != state
	j.usesLastHashes = j.usesLastHashes || isFromLastJob
	return content, isFromLastJob, nil
}

// earlierJob returns the only job for whose results the hashes from begin are valid, or "" if these
// hashes are valid for all jobs.
func (j *journal) earlierJob() string {
	if j.usesLastHashes {
		return j.last.Job
	}
	return ""
}

// changedByOthers reports whether a folder has changed since an earlier client of the same job
// recorded it, and the job cannot have made that change: it was complete, or had not written there.
func (j *journal) changedByOthers(path string) bool {
	last, found := j.last.Folders[path]
	if !found || j.last.Job != j.next.Job || last.End == j.next.Folders[path].Start {
		return false
	}
	return j.last.Complete || last.Start == last.End
}

// end stores the record of the present job.
func (j *journal) end(ctx context.Context, complete bool) {
	record := jobRecord{Job: j.next.Job, Complete: complete, Folders: map[string]folderRecord{}}
	for path, folder := range j.next.Folders {
		var err error
		if folder.End, err = folderState(ctx, path); err == nil && folder.End != 0 {
			record.Folders[path] = folder
		}
	}
	if data, err := json.Marshal(record); err == nil && len(record.Folders) > 0 {
		journalCache().Write(j.key, data)
	}
}
