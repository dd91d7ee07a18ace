package httpapi

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"path"
	"time"

	"farm/internal/chunk/bundle"
	"farm/tasks"
)

// The files of a job travel in tar archives. The node copies their contents into one temporary file, and keeps their
// names in memory. So no name in a request ever is a path on the node.

const (
	archiveType = "application/x-tar"
	// startName is the file of an archive that has the JobStart.
	startName = "job.json"
	// MaxStartBytes is the size of that file.
	MaxStartBytes = 16 << 20
	// MaxTransfers is the number of archives that a node receives or sends at the same time. Further requests wait.
	MaxTransfers = 4
	// endBytes is the size of the mark at the end of an archive. Package tar does not miss it.
	endBytes = 1024
	// leastTransfer is the number of bytes of an archive that must arrive within transferTime.
	leastTransfer = 1 << 20
)

func isArchive(r *http.Request) bool {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return media == archiveType
}

// takeTransfer waits until the node has room for another archive.
func (c *call) takeTransfer() (release func(), err error) {
	select {
	case c.transfers <- struct{}{}:
		return func() { <-c.transfers }, nil
	case <-c.ctx.Done():
		return nil, refuse(http.StatusServiceUnavailable, "this node is busy with %d other archives; try again, or use another node", MaxTransfers)
	}
}

// archive has the files of a request. The zero value has none.
type archive struct {
	spool *os.File
	named bool // the system could not remove that file while it is open
	size  int64
	files map[string]tasks.SuppliedFile
}

func (a *archive) open() (err error) {
	if a.spool, err = os.CreateTemp("", "farm-archive-"); err != nil {
		return fmt.Errorf("the node cannot keep the archive: %w", err)
	}
	a.named, a.files = os.Remove(a.spool.Name()) != nil, map[string]tasks.SuppliedFile{}
	return nil
}

func (a *archive) close() {
	if a.spool == nil {
		return
	}
	_ = a.spool.Close() // nobody needs its content
	if a.named {
		_ = os.Remove(a.spool.Name())
	}
}

// readArchive reads the body into a, and its file startName into c.body.
func (c *call) readArchive(a *archive) error {
	if err := a.open(); err != nil {
		return err
	}
	body := &pacedBody{body: c.r.Body, control: http.NewResponseController(c.w)}
	err := a.addAll(body)
	if err == nil {
		_, err = io.Copy(io.Discard, body) // the request must be whole too
	}
	if body.err != nil {
		return bodyError(body.err)
	}
	if err != nil {
		return err
	}
	start, ok := a.files[startName]
	delete(a.files, startName)
	switch {
	case !ok:
		return badRequest("the archive lacks the file %s, which describes the job", startName)
	case start.Content.Size() > MaxStartBytes:
		return refuse(http.StatusRequestEntityTooLarge, "%s has %d bytes, the limit is %d", startName, start.Content.Size(), MaxStartBytes)
	}
	return c.readBody(start.Content)
}

func (a *archive) addAll(body *pacedBody) error {
	for r := tar.NewReader(body); ; {
		before := body.read
		switch h, err := r.Next(); {
		case errors.Is(err, io.EOF) && body.read-before < endBytes:
			return badRequest("the archive ends early")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return badRequest("the body is no tar archive without compression: %v", err)
		case h.Typeflag != tar.TypeDir && h.Typeflag != tar.TypeXGlobalHeader:
			if err := a.add(h, r); err != nil {
				return err
			}
		}
	}
}

func (a *archive) add(h *tar.Header, content io.Reader) error {
	name := path.Clean(h.Name)
	_, repeated := a.files[name]
	switch err := bundle.CheckName(name); {
	case err != nil:
		return badRequest("a file of the archive has an invalid name: %v", err)
	case h.Typeflag != tar.TypeReg:
		return badRequest("%q in the archive is no regular file; send the contents of links", name)
	case repeated:
		return badRequest("the archive has %q twice", name)
	case len(a.files) == bundle.MaxFiles || h.Size > tasks.MaxBundle-a.size:
		return refuse(http.StatusRequestEntityTooLarge, "an archive can have %d files with %d bytes", bundle.MaxFiles, tasks.MaxBundle)
	}
	switch _, err := io.Copy(a.spool, content); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return badRequest("the archive ends within %q", name)
	case err != nil:
		return fmt.Errorf("the node cannot keep the archive: %w", err)
	}
	a.files[name] = tasks.SuppliedFile{Content: io.NewSectionReader(a.spool, a.size, h.Size), Executable: h.Mode&0o100 != 0}
	a.size += h.Size
	return nil
}

// contents returns the files for a cell.
func (a *archive) contents() (map[string][]byte, error) {
	var size int64
	contents := map[string][]byte{}
	for name, f := range a.files {
		size += f.Content.Size()
		if size > tasks.MaxFiles {
			return nil, refuse(http.StatusRequestEntityTooLarge, "the files of a cell can have %d bytes", tasks.MaxFiles)
		}
		var err error
		if contents[name], err = io.ReadAll(f.Content); err != nil {
			return nil, err
		}
	}
	return contents, nil
}

// supply gives a map of a command its files, and no access to those of the node. The files of no input are shared.
func (a *archive) supply(m *tasks.Map, inputs []json.RawMessage) error {
	m.Supplied, m.Shared = map[string]tasks.SuppliedFile{}, map[string]string{}
	for name, f := range a.files {
		m.Supplied[name], m.Shared[name] = f, name
	}
	if m.InputFiles == nil {
		return nil
	}
	for i, input := range inputs {
		paths, err := m.InputFiles(input)
		if err != nil {
			return badRequest("input %d: %v", i, err)
		}
		for _, p := range paths {
			delete(m.Shared, path.Clean(p))
		}
	}
	return nil
}

// pacedBody is the body of a request that may take any time, as long as it keeps arriving.
type pacedBody struct {
	body    io.Reader
	control *http.ResponseController
	read    int64
	due     int   // bytes that must arrive before the present deadline
	err     error // of the connection
}

func (p *pacedBody) Read(b []byte) (int, error) {
	if p.due <= 0 {
		p.due = leastTransfer
		_ = p.control.SetReadDeadline(time.Now().Add(transferTime)) // a server without deadlines returns an error
	}
	n, err := p.body.Read(b)
	p.read, p.due = p.read+int64(n), p.due-n
	if err != nil && !errors.Is(err, io.EOF) {
		p.err = err
	}
	return n, err
}
