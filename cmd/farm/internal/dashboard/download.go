package dashboard

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"time"

	"farm/internal/base/memory/headroom"
	"farm/tasks"
)

// MaxDownloads is the number of downloads that a server sends at the same time. Further ones wait.
const MaxDownloads = 4

// download is a file with the results or the created files of a finished job.
type download struct {
	extension, contentType string
	write                  func(context.Context, *tasks.Client, *tasks.Job, io.Writer) error
}

// serveDownload streams a download. Browsers save it, and never show it.
func (s *Server) serveDownload(w http.ResponseWriter, r *http.Request, d download, v *visit) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(v.ctx, cancel)()
	job, err := s.beginDownload(ctx, v)
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	defer func() { <-s.downloadSlots }()
	w.Header().Set("Content-Type", d.contentType)
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": job.ID + d.extension}))
	out := &deadlineWriter{w: w}
	buffered := bufio.NewWriter(out)
	if err = d.write(ctx, v.client, job, buffered); err == nil {
		err = buffered.Flush()
	}
	switch {
	case err != nil && out.begun:
		panic(http.ErrAbortHandler) // breaks the connection, so that the browser does not take the file for complete
	case err != nil:
		w.Header().Del("Content-Disposition")
		http.Error(w, err.Error(), statusOf(err))
	}
}

// beginDownload returns the job of a download, and waits for a slot in s.downloadSlots. After a
// success, the caller must release that slot.
func (s *Server) beginDownload(ctx context.Context, v *visit) (*tasks.Job, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	job, err := v.client.JobHandle(v.arg("id")).Get(ctx)
	switch {
	case err != nil:
		return nil, err
	case job.Finished.IsZero():
		return nil, fmt.Errorf("%w: job %s has not ended", tasks.ErrConflict, job.ID)
	}
	select {
	case s.downloadSlots <- struct{}{}:
		return job, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: the dashboard is busy with %d other downloads", tasks.ErrUnavailable, MaxDownloads)
	}
}

// deadlineWriter renews the write deadline before each write, so that a download can take longer
// than a page.
type deadlineWriter struct {
	w     http.ResponseWriter
	begun bool // the status has been sent, so an error can no longer change it
}

func (d *deadlineWriter) Write(b []byte) (int, error) {
	d.begun = true
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(sendTimeout)) // not every ResponseWriter has deadlines
	return d.w.Write(b)
}

// resultLine is an input with its outcome, as "farm job results --with-inputs" prints it.
type resultLine struct {
	Input  json.RawMessage `json:"input"`
	Result json.RawMessage `json:"result"`
	Error  *resultError    `json:"error"`
}

type resultError struct {
	Kind    string   `json:"kind"`
	Message string   `json:"message"`
	Stack   []string `json:"stack,omitempty"`
}

// encodingCopies is the size to which the buffer of encoding/json grows for a result, as a multiple
// of that result.
const encodingCopies = 2

// writeResults writes one line of JSON for each input of a job.
func writeResults(ctx context.Context, c *tasks.Client, job *tasks.Job, w io.Writer) error {
	var encoded bytes.Buffer
	lines := json.NewEncoder(&encoded)
	lines.SetEscapeHTML(false)
	for r, err := range c.JobResultsWith(ctx, job.ID, tasks.ResultOptions{}) {
		if err != nil {
			return ignoreTrailingError(err)
		}
		line := resultLine{Input: r.Input, Result: r.Value}
		if e := r.Error; e != nil {
			line.Error = &resultError{Kind: e.Kind, Message: e.Message, Stack: e.Stack}
		}
		// headroom.Use refuses if the node lacks the memory for the encoding.
		encode := func() { err = lines.Encode(line) }
		if refusal := headroom.Use(encodingCopies*int64(len(r.Value)), encode); refusal != nil {
			return fmt.Errorf("%w: %w", tasks.ErrLimit, refusal)
		}
		if err != nil {
			return err
		}
		if _, err := encoded.WriteTo(w); err != nil {
			return err
		}
	}
	return nil
}

// ignoreTrailingError returns nil for the errors that follow a job's last result. ErrIncomplete
// needs no report, because the job's page shows it. Neither does ErrFileConflict, because the
// archive has a folder for files with the same name. An error that also matches ErrNotFound stays:
// farm no longer has the task of an input, so the download would lack results.
func ignoreTrailingError(err error) error {
	isOnlyIncomplete := errors.Is(err, tasks.ErrIncomplete) && !errors.Is(err, tasks.ErrNotFound)
	if isOnlyIncomplete || errors.Is(err, tasks.ErrFileConflict) {
		return nil
	}
	return err
}

// writeFiles writes the created files of a job as a tar archive. The client passes each file to the
// archive while it reads the results.
func writeFiles(ctx context.Context, c *tasks.Client, job *tasks.Job, w io.Writer) error {
	out := archive{Writer: tar.NewWriter(w), modified: job.Finished.Truncate(time.Second)}
	for _, err := range c.JobResultsWith(ctx, job.ID, tasks.ResultOptions{EachFile: out}) {
		if err := ignoreTrailingError(err); err != nil {
			return err
		}
	}
	return out.Close()
}

// archive is a tar archive of created files.
type archive struct {
	*tar.Writer
	modified time.Time
}

// ReceiveFile implements tasks.FileReceiver.
func (a archive) ReceiveFile(f tasks.CreatedFile, content io.Reader) error {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: f.Path, Size: f.Size, Mode: int64(f.Mode.Perm()), ModTime: a.modified}
	if f.Mode.IsDir() {
		h.Typeflag, h.Name = tar.TypeDir, f.Path+"/"
	}
	if err := a.WriteHeader(h); err != nil {
		return err
	}
	_, err := io.Copy(a, content)
	return err
}
