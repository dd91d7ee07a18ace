package httpapi

import (
	"archive/tar"
	"errors"
	"io"
	"net/http"
	"time"

	"farm/tasks"
)

// sendFiles answers with an archive of the files that a finished job has created.
func sendFiles(c *call) error {
	job, err := c.jobAfterWait(c.r.PathValue("id"))
	switch {
	case err != nil:
		return err
	case !job.KeepFiles:
		return refuse(http.StatusConflict, "job %s keeps no files: start a job with keep_files", job.ID)
	case job.Finished.IsZero():
		return refuse(http.StatusConflict, "job %s has not ended: wait for it", job.ID)
	}
	release, err := c.budgets.downloads.take(c.ctx, c.token, 1)
	if err != nil {
		return err
	}
	defer release()
	c.w.Header().Set("Content-Type", archiveType)
	out := &archiveWriter{tar: tar.NewWriter(pacedAnswer{c.w}), modified: job.Finished}
	// The iteration passes each file to out. Only its last error matters.
	for _, err = range c.farm.JobResultsWith(c.r.Context(), job.ID, tasks.ResultOptions{EachFile: out}) {
	}
	// After a conflict of names, or for a job that lacks the end of its input, the archive still
	// has all files of the job. But if the error also matches ErrNotFound, the farm no longer has
	// a task, whose files are then missing.
	lacksOnlyInputs := errors.Is(err, tasks.ErrIncomplete) && !errors.Is(err, tasks.ErrNotFound)
	if err == nil || errors.Is(err, tasks.ErrFileConflict) || lacksOnlyInputs {
		out.started = true
		err = out.tar.Close()
	}
	if err != nil && out.started {
		panic(http.ErrAbortHandler) // breaks the connection, so that the client does not take the archive for complete
	}
	return err
}

// archiveWriter writes the files of a job into an answer.
type archiveWriter struct {
	tar      *tar.Writer
	modified time.Time
	started  bool // the answer has begun, so an error can no longer change its status
}

// ReceiveFile implements tasks.FileReceiver.
func (a *archiveWriter) ReceiveFile(f tasks.CreatedFile, content io.Reader) error {
	a.started = true
	header := &tar.Header{Typeflag: tar.TypeReg, Name: f.Path, Size: f.Size, Mode: int64(f.Mode.Perm()), ModTime: a.modified.Truncate(time.Second)}
	if f.Mode.IsDir() {
		header.Typeflag, header.Name = tar.TypeDir, f.Path+"/"
		return a.tar.WriteHeader(header)
	}
	if err := a.tar.WriteHeader(header); err != nil {
		return err
	}
	_, err := io.Copy(a.tar, content)
	return err
}

// pacedAnswer renews the write deadline before each write.
type pacedAnswer struct{ w http.ResponseWriter }

func (p pacedAnswer) Write(b []byte) (int, error) {
	renewWriteDeadline(p.w)
	return p.w.Write(b)
}
