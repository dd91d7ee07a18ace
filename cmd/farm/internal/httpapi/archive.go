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
// temporary file, the spool. So no name in a request ever is a path on the node. readArchive first
// fills the spool, then reserves memory, and only then reads the names back into an index.

const (
	archiveType = "application/x-tar"
	// jobStartName is the file of an archive that has the JobStart.
	jobStartName = "job.json"
	// MaxStartBytes is the greatest size of the file jobStartName.
	MaxStartBytes = 16 << 20
	// trailerBytes is the size of the mark at the end of an archive. Package tar accepts an archive
	// without that mark, so addEntries checks for it.
	trailerBytes = 1024
	// minTransferBytes is the number of bytes of an archive that must arrive within
	// transferTimeout.
	minTransferBytes = 1 << 20

	// ownerCanExecute is the bit of a file's mode that makes the file executable.
	ownerCanExecute = 0o100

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

	// The spool has an entryHead, the name and the content of each file, one after the other.
	spoolBytes             int64
	fileCount, folderCount int
	contentBytes           int64
	nameBytes              int64
	jobStart               *io.SectionReader // content of jobStartName

	// The index is nil until readIndex.
	files        map[string]tasks.SuppliedFile // without jobStartName
	emptyFolders map[string]bool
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

// readArchive reads the body into a, and its file jobStartName into c.body.
func (c *call) readArchive(a *archive) (err error) {
	if a.spool, err = newSpool(); err != nil {
		return err
	}
	body := &pacedBody{body: c.source, control: http.NewResponseController(c.w)}
	err = a.addEntries(body)
	if err == nil {
		_, err = io.Copy(io.Discard, body) // the request must be whole too
	}
	switch {
	case c.source.err != nil:
		return bodyError(c.source.err)
	case err != nil:
		return err
	case a.jobStart == nil:
		return badRequest("the archive lacks the file %s, which describes the job", jobStartName)
	}
	if err := c.loadBody(a.jobStart, a.jobStart.Size(), a.memory()); err != nil {
		return err
	}
	return a.readIndex()
}

// memory returns what the files need until the farm has them. Their contents pass through buffers.
func (a *archive) memory() int64 {
	return int64(a.fileCount+a.folderCount)*memoryPerFile + a.nameBytes*memoryPerNameByte + min(a.contentBytes, transferMemory)
}

// readIndex reads the names in the spool into a.files and a.emptyFolders.
func (a *archive) readIndex() error {
	a.files = make(map[string]tasks.SuppliedFile, a.fileCount)
	a.emptyFolders = map[string]bool{}
	r := io.NewSectionReader(a.spool, 0, a.spoolBytes)
	for offset := int64(0); offset < a.spoolBytes; {
		var head entryHead
		if err := binary.Read(r, binary.BigEndian, &head); err != nil {
			return spoolError(err)
		}
		name := make([]byte, head.NameBytes)
		if _, err := io.ReadFull(r, name); err != nil {
			return spoolError(err)
		}
		offset, _ = r.Seek(head.Size, io.SeekCurrent) // it fails only for a negative position
		if head.Folder {
			a.emptyFolders[string(name)] = true
			continue
		}
		if _, repeated := a.files[string(name)]; repeated {
			return badRequest("the archive has %q twice", name)
		}
		a.files[string(name)] = tasks.SuppliedFile{Content: io.NewSectionReader(a.spool, offset-head.Size, head.Size), Executable: head.Executable}
	}
	delete(a.files, jobStartName)
	a.dropFilledFolders()
	return nil
}

// dropFilledFolders removes the folders from a.emptyFolders that contain a file or another folder.
func (a *archive) dropFilledFolders() {
	if len(a.emptyFolders) == 0 {
		return
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(a.emptyFolders)), maps.Keys(a.files))
	for _, name := range names {
		for end := strings.LastIndexByte(name, '/'); end > 0; end = strings.LastIndexByte(name[:end], '/') {
			delete(a.emptyFolders, name[:end])
		}
	}
}

// addEntries copies all files and folders of a tar stream into the spool.
func (a *archive) addEntries(body *pacedBody) error {
	r := tar.NewReader(body)
	for {
		before := body.readBytes
		switch header, err := r.Next(); {
		case errors.Is(err, io.EOF) && body.readBytes-before < trailerBytes:
			return badRequest("the archive ends early")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return badRequest("the body is not an uncompressed tar archive: %v", err)
		case header.Typeflag == tar.TypeDir:
			if err := a.addFolder(path.Clean(header.Name)); err != nil {
				return err
			}
		case header.Typeflag != tar.TypeXGlobalHeader:
			if err := a.addFile(header, r); err != nil {
				return err
			}
		}
	}
}

// addFolder adds a folder to the spool. It skips a name that is invalid for a task, such as ".".
func (a *archive) addFolder(name string) error {
	if usable := bundle.CheckName(name) == nil; !usable {
		return nil
	}
	if a.folderCount == bundle.MaxFolders {
		return refuse(http.StatusRequestEntityTooLarge, "an archive can have %d folders", bundle.MaxFolders)
	}
	head, _ := binary.Append(nil, binary.BigEndian, entryHead{NameBytes: uint16(len(name)), Folder: true}) // the type has a fixed size
	head = append(head, name...)
	if _, err := a.spool.Write(head); err != nil {
		return spoolError(err)
	}
	a.spoolBytes += int64(len(head))
	a.folderCount++
	a.nameBytes += int64(len(name))
	return nil
}

func (a *archive) addFile(header *tar.Header, content io.Reader) error {
	name := path.Clean(header.Name)
	switch err := bundle.CheckName(name); {
	case err != nil:
		return badRequest("a file of the archive has an invalid name: %v", err)
	case header.Typeflag != tar.TypeReg:
		return badRequest("%q in the archive is not a regular file; send the contents of links", name)
	case name == jobStartName && header.Size > MaxStartBytes:
		return refuse(http.StatusRequestEntityTooLarge, "%s has %d bytes, the limit is %d", jobStartName, header.Size, MaxStartBytes)
	case a.fileCount == bundle.MaxFiles || header.Size > tasks.MaxBundle-a.contentBytes:
		return refuse(http.StatusRequestEntityTooLarge, "an archive can have %d files with %d bytes", bundle.MaxFiles, tasks.MaxBundle)
	}
	entry := entryHead{Size: header.Size, NameBytes: uint16(len(name)), Executable: header.Mode&ownerCanExecute != 0}
	head, _ := binary.Append(nil, binary.BigEndian, entry) // the type has a fixed size
	head = append(head, name...)
	switch _, err := io.Copy(a.spool, io.MultiReader(bytes.NewReader(head), content)); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return badRequest("the archive ends within %q", name)
	case err != nil:
		return spoolError(err)
	}
	a.spoolBytes += int64(len(head)) + header.Size
	a.fileCount++
	a.contentBytes += header.Size
	a.nameBytes += int64(len(name))
	if name == jobStartName {
		a.jobStart = io.NewSectionReader(a.spool, a.spoolBytes-header.Size, header.Size)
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
func (a *archive) supply(spec *tasks.Map, inputs jsonList) error {
	spec.Supplied, spec.Shared = map[string]tasks.SuppliedFile{}, map[string]string{}
	for name, f := range a.files {
		spec.Supplied[name], spec.Shared[name] = f, name
	}
	for name := range a.emptyFolders {
		if _, isFile := a.files[name]; isFile {
			return badRequest("the archive has %q twice", name)
		}
		spec.Supplied[name+"/"], spec.Shared[name] = tasks.SuppliedFile{}, name // the slash marks a folder
	}
	if spec.InputFiles == nil {
		return nil
	}
	// Remove the files that an input names from the shared files.
	position := 0
	for input := range jsonElements(inputs) {
		paths, err := spec.InputFiles(input)
		if err != nil {
			return badRequest("input %d: %v", position, err)
		}
		for _, p := range paths {
			delete(spec.Shared, path.Clean(p))
		}
		position++
	}
	return nil
}

// pacedBody is the body of a request that may take any time, as long as it keeps arriving.
type pacedBody struct {
	body      io.Reader
	control   *http.ResponseController
	readBytes int64
	dueBytes  int // bytes that must arrive before the present deadline
}

func (p *pacedBody) Read(b []byte) (int, error) {
	if p.dueBytes <= 0 {
		p.dueBytes = minTransferBytes
		_ = p.control.SetReadDeadline(time.Now().Add(transferTimeout)) // a server without deadlines returns an error
	}
	n, err := p.body.Read(b)
	p.readBytes, p.dueBytes = p.readBytes+int64(n), p.dueBytes-n
	return n, err
}
