package httpapi

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"mime"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"farm/internal/chunk/bundle"
	"farm/tasks"
)

// The files of a job travel in tar archives. The node copies their names and contents into one
// temporary file. So no name in a request ever is a path on the node.

const (
	archiveType = "application/x-tar"
	// startName is the file of an archive that has the JobStart.
	startName = "job.json"
	// MaxStartBytes is the greatest size of the file startName.
	MaxStartBytes = 16 << 20
	// endBytes is the size of the mark at the end of an archive. Package tar accepts an archive
	// without that mark, so addAll checks for it.
	endBytes = 1024
	// leastTransfer is the number of bytes of an archive that must arrive within transferTime.
	leastTransfer = 1 << 20

	// An archive reserves memoryPerFile for each file, memoryPerNameByte for each byte of a name,
	// and at most transferMemory for all contents.
	memoryPerFile, memoryPerNameByte, transferMemory = 1 << 10, 4, 32 << 20
)

func isArchive(r *http.Request) bool {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return media == archiveType
}

// archive has the files of a request. The zero value has none.
type archive struct {
	spool *spool
	// These fields describe the spool, which has an entryHead, the name and the content of each
	// file.
	end     int64
	count   int // of files
	folders int
	size    int64                         // of the contents
	names   int64                         // bytes of all names
	start   *io.SectionReader             // content of startName
	files   map[string]tasks.SuppliedFile // without startName; nil until list
	empty   map[string]bool               // the folders that contain nothing; nil until list
}

// entryHead comes before each file in the spool.
type entryHead struct {
	Size       int64
	NameBytes  uint16
	Executable bool
	Folder     bool
}

func (a *archive) close() {
	if a.spool != nil {
		a.spool.remove()
	}
}

// readArchive reads the body into a, and its file startName into c.body.
func (c *call) readArchive(a *archive) (err error) {
	if a.spool, err = newSpool(); err != nil {
		return err
	}
	body := &pacedBody{body: c.source, control: http.NewResponseController(c.w)}
	err = a.addAll(body)
	if err == nil {
		_, err = io.Copy(io.Discard, body) // the request must be whole too
	}
	switch {
	case c.source.err != nil:
		return bodyError(c.source.err)
	case err != nil:
		return err
	case a.start == nil:
		return badRequest("the archive lacks the file %s, which describes the job", startName)
	}
	if err := c.load(a.start, a.start.Size(), a.memory()); err != nil {
		return err
	}
	return a.list()
}

// memory returns what the files need until the farm has them. Their contents pass through buffers.
func (a *archive) memory() int64 {
	return int64(a.count+a.folders)*memoryPerFile + a.names*memoryPerNameByte + min(a.size, transferMemory)
}

// list sets a.files and a.empty.
func (a *archive) list() error {
	a.files = make(map[string]tasks.SuppliedFile, a.count)
	a.empty = map[string]bool{}
	for r, at := io.NewSectionReader(a.spool, 0, a.end), int64(0); at < a.end; {
		var head entryHead
		if err := binary.Read(r, binary.BigEndian, &head); err != nil {
			return spoolError(err)
		}
		name := make([]byte, head.NameBytes)
		if _, err := io.ReadFull(r, name); err != nil {
			return spoolError(err)
		}
		at, _ = r.Seek(head.Size, io.SeekCurrent) // it fails only for a negative position
		if head.Folder {
			a.empty[string(name)] = true
			continue
		}
		if _, repeated := a.files[string(name)]; repeated {
			return badRequest("the archive has %q twice", name)
		}
		a.files[string(name)] = tasks.SuppliedFile{Content: io.NewSectionReader(a.spool, at-head.Size, head.Size), Executable: head.Executable}
	}
	delete(a.files, startName)
	a.dropFilledFolders()
	return nil
}

// dropFilledFolders removes the folders from a.empty that contain a file or another folder.
func (a *archive) dropFilledFolders() {
	if len(a.empty) == 0 {
		return
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(a.empty)), maps.Keys(a.files))
	for _, name := range names {
		for end := strings.LastIndexByte(name, '/'); end > 0; end = strings.LastIndexByte(name[:end], '/') {
			delete(a.empty, name[:end])
		}
	}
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
			return badRequest("the body is not an uncompressed tar archive: %v", err)
		case h.Typeflag == tar.TypeDir:
			if err := a.addFolder(path.Clean(h.Name)); err != nil {
				return err
			}
		case h.Typeflag != tar.TypeXGlobalHeader:
			if err := a.add(h, r); err != nil {
				return err
			}
		}
	}
}

// addFolder adds a folder, unless no task could have it, as with ".".
func (a *archive) addFolder(name string) error {
	if usable := bundle.CheckName(name) == nil; !usable {
		return nil
	}
	if a.folders == bundle.MaxFolders {
		return refuse(http.StatusRequestEntityTooLarge, "an archive can have %d folders", bundle.MaxFolders)
	}
	head, _ := binary.Append(nil, binary.BigEndian, entryHead{NameBytes: uint16(len(name)), Folder: true}) // the type has a fixed size
	head = append(head, name...)
	if _, err := a.spool.Write(head); err != nil {
		return spoolError(err)
	}
	a.end += int64(len(head))
	a.folders++
	a.names += int64(len(name))
	return nil
}

func (a *archive) add(h *tar.Header, content io.Reader) error {
	name := path.Clean(h.Name)
	switch err := bundle.CheckName(name); {
	case err != nil:
		return badRequest("a file of the archive has an invalid name: %v", err)
	case h.Typeflag != tar.TypeReg:
		return badRequest("%q in the archive is not a regular file; send the contents of links", name)
	case name == startName && h.Size > MaxStartBytes:
		return refuse(http.StatusRequestEntityTooLarge, "%s has %d bytes, the limit is %d", startName, h.Size, MaxStartBytes)
	case a.count == bundle.MaxFiles || h.Size > tasks.MaxBundle-a.size:
		return refuse(http.StatusRequestEntityTooLarge, "an archive can have %d files with %d bytes", bundle.MaxFiles, tasks.MaxBundle)
	}
	// 0o100 is the owner's permission to execute.
	head, _ := binary.Append(nil, binary.BigEndian, entryHead{h.Size, uint16(len(name)), h.Mode&0o100 != 0, false}) // the type has a fixed size
	head = append(head, name...)
	switch _, err := io.Copy(a.spool, io.MultiReader(bytes.NewReader(head), content)); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return badRequest("the archive ends within %q", name)
	case err != nil:
		return spoolError(err)
	}
	a.end += int64(len(head)) + h.Size
	a.count++
	a.size += h.Size
	a.names += int64(len(name))
	if name == startName {
		a.start = io.NewSectionReader(a.spool, a.end-h.Size, h.Size)
	}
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

// supply gives the files of the archive to the map of a command, so that the map never reads the
// node's own disk. A file that belongs to no input is shared by all inputs.
func (a *archive) supply(m *tasks.Map, inputs jsonList) error {
	m.Supplied, m.Shared = map[string]tasks.SuppliedFile{}, map[string]string{}
	for name, f := range a.files {
		m.Supplied[name], m.Shared[name] = f, name
	}
	for name := range a.empty {
		if _, isFile := a.files[name]; isFile {
			return badRequest("the archive has %q twice", name)
		}
		m.Supplied[name+"/"], m.Shared[name] = tasks.SuppliedFile{}, name // the slash marks a folder
	}
	if m.InputFiles == nil {
		return nil
	}
	i := 0
	for input := range parts(inputs) {
		paths, err := m.InputFiles(input)
		if err != nil {
			return badRequest("input %d: %v", i, err)
		}
		for _, p := range paths {
			delete(m.Shared, path.Clean(p))
		}
		i++
	}
	return nil
}

// pacedBody is the body of a request that may take any time, as long as it keeps arriving.
type pacedBody struct {
	body    io.Reader
	control *http.ResponseController
	read    int64
	due     int // bytes that must arrive before the present deadline
}

func (p *pacedBody) Read(b []byte) (int, error) {
	if p.due <= 0 {
		p.due = leastTransfer
		_ = p.control.SetReadDeadline(time.Now().Add(transferTime)) // a server without deadlines returns an error
	}
	n, err := p.body.Read(b)
	p.read, p.due = p.read+int64(n), p.due-n
	return n, err
}
