package bundle

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"farm/internal/base/disk/datafolder"
)

// Source is a file or a folder on disk, or a file in memory.
type Source struct {
	Path    string
	Content []byte // of the file, if Path is empty
	Name    string // in the bundle; "." puts the content of a folder at the top
	// Project leaves out .git at the top of a folder, and the data of local farms, which has keys,
	// at any depth.
	Project bool
	// Section, if not nil, is the file instead of Path and Content. Executable is its kind.
	Section    *io.SectionReader
	Executable bool
	// EmptyFolder makes it a folder that is not on disk.
	EmptyFolder bool
}

// List is a bundle whose files are still on disk.
type List struct {
	index   Index
	files   []scanned // for each entry
	omitted []string
}

// scanned is a file or an empty folder as Scan has found it.
type scanned struct {
	Entry
	path    string
	mode    fs.FileMode // 0 unless it is a file on disk
	version version
	content []byte            // if path is empty
	section *io.SectionReader // instead of content; can be nil
}

// isFileOnDisk reports whether the entry is neither a folder nor a file in memory.
func (s *scanned) isFileOnDisk() bool { return s.mode != 0 }

// Scan lists files and the content of folders, without reading the files. It follows links. It
// refuses special files, names that clash, and more than the limits allow. The same file twice
// counts once.
func Scan(sources ...Source) (*List, error) {
	l, err := listSources(sources)
	if err != nil {
		return nil, err
	}
	return l.indexed()
}

// ScanWithAttributes is like Scan, but the files on disk keep their attributes.
func ScanWithAttributes(sources ...Source) (*List, error) {
	l, err := listSources(sources)
	if err != nil {
		return nil, err
	}
	l.addAttributes()
	return l.indexed()
}

// indexed adds the index to a list that listSources has returned.
func (l *List) indexed() (*List, error) {
	for _, f := range l.files {
		if err := l.index.Add(f.Entry); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// listSources returns the list of the sources without its index.
func listSources(sources []Source) (*List, error) {
	s := scanner{found: map[string]scanned{}, folders: map[string]bool{}}
	for _, source := range sources {
		var err error
		s.project = source.Project
		switch {
		case source.EmptyFolder:
			err = s.add(scanned{Entry: Entry{Name: source.Name, Kind: Folder}})
		case source.Section != nil:
			err = s.addSection(source)
		case source.Path == "":
			err = s.add(scanned{Entry: Entry{Name: source.Name, Size: int64(len(source.Content))}, content: source.Content})
		default:
			err = s.scan(source.Path, source.Name, nil)
		}
		if err != nil {
			return nil, err
		}
	}
	all := make([]scanned, 0, len(s.found))
	for _, f := range s.found {
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b scanned) int { return Compare(a.Name, b.Name) })
	l := &List{files: all[:0]} // the loop below filters in place
	// A name is not omitted if another source has added it.
	l.omitted = slices.DeleteFunc(s.omitted, func(name string) bool { return s.folders[name] || s.found[name].Name != "" })
	for i, f := range all {
		if f.Kind == Folder && i+1 < len(all) && inside(all[i+1].Name, f.Name) {
			continue // another source fills it
		}
		l.files = append(l.files, f)
	}
	return l, nil
}

// scanner collects the entries of all sources of one bundle.
type scanner struct {
	found   map[string]scanned // by name
	folders map[string]bool    // names of the folders that are not empty
	project bool               // Source.Project of the present source
	omitted []string           // names left out because of Source.Project
}

func (s *scanner) addSection(source Source) error {
	e := Entry{Name: source.Name, Kind: File, Size: source.Section.Size()}
	if source.Executable {
		e.Kind = Executable
	}
	return s.add(scanned{Entry: e, section: source.Section})
}

// scan adds a file or a folder. above lists the folders through which the scan has come.
func (s *scanner) scan(file, name string, above []fs.FileInfo) error {
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if isTop := name == "." && info.IsDir(); !isTop {
		if err := CheckName(name); err != nil {
			return err
		}
	}
	switch {
	case info.IsDir():
		return s.scanFolder(file, name, info, above)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%q is %s; farm sends only regular files and folders", file, Describe(info.Mode()))
	}
	e := Entry{Name: name, Kind: KindOf(info.Mode()), Size: info.Size()}
	return s.add(scanned{Entry: e, path: file, mode: ModeOf(info.Mode()), version: versionOf(info)})
}

// belongsToTool reports whether an entry in the folder of a project is farm's or Git's. top is true
// for the project's own folder.
func belongsToTool(folder string, e fs.DirEntry, top bool) bool {
	switch name := e.Name(); {
	case name == datafolder.Local, name == ".farm-here", top && name == ".git", datafolder.Uses(folder, name):
		return true
	case e.Type().IsRegular():
		return false
	}
	child := inFolder(folder, e.Name())
	return datafolder.OfNode(child) || datafolder.OfLocalFarm(child)
}

// scanFolder adds the content of a folder, or the folder itself if it is empty.
func (s *scanner) scanFolder(folder, name string, info fs.FileInfo, above []fs.FileInfo) error {
	if slices.ContainsFunc(above, func(a fs.FileInfo) bool { return os.SameFile(a, info) }) {
		return fmt.Errorf("%q is a link to a folder that contains it; remove the link", folder)
	}
	children, err := os.ReadDir(folder)
	children = slices.DeleteFunc(children, func(c fs.DirEntry) bool {
		omit := s.project && belongsToTool(folder, c, len(above) == 0)
		if omit {
			s.omitted = append(s.omitted, path.Join(name, c.Name()))
		}
		return omit
	})
	if err != nil {
		return err
	}
	if name != "." { // the top has no entry of its own
		if len(children) == 0 {
			return s.add(scanned{Entry: Entry{Name: name, Kind: Folder}, path: folder})
		}
		s.folders[name] = true
		if len(s.folders) > MaxFolders {
			return limitError(name, MaxFolders, "folders")
		}
	}
	for _, c := range children {
		// filepath.Join would clean the path, which changes the meaning of "link/..".
		child := folder + string(filepath.Separator) + c.Name()
		if err := s.scan(child, path.Join(name, c.Name()), append(above, info)); err != nil {
			return err
		}
	}
	return nil
}

func (s *scanner) add(f scanned) error {
	if old, ok := s.found[f.Name]; ok && !old.isSameAs(&f) {
		return fmt.Errorf("%q and %q would both have the name %q; rename one", cmp.Or(old.path, old.Name), cmp.Or(f.path, f.Name), f.Name)
	}
	s.found[f.Name] = f
	if len(s.found) > MaxFiles {
		return limitError(f.Name, MaxFiles, "files")
	}
	return nil
}

func (s *scanned) isSameAs(other *scanned) bool {
	return s.Entry == other.Entry && s.version == other.version && s.section == other.section && bytes.Equal(s.content, other.content)
}

// KindOf returns the kind of a regular file.
func KindOf(mode fs.FileMode) Kind {
	if mode&0o100 != 0 { // the owner may execute it
		return Executable
	}
	return File
}

// Describe names the type of a file for an error, as in "a named pipe".
func Describe(mode fs.FileMode) string {
	switch {
	case mode.IsDir():
		return "a folder"
	case mode&fs.ModeSymlink != 0:
		return "a symbolic link"
	case mode&fs.ModeNamedPipe != 0:
		return "a named pipe"
	case mode&fs.ModeSocket != 0:
		return "a socket"
	case mode&fs.ModeDevice != 0:
		return "a device"
	}
	return "a special file"
}

// Entries returns the entries in the order of the bundle.
func (l *List) Entries() []Entry { return l.index.Entries() }

// IsLarge reports whether the files have more than MaxSmallBytes.
func (l *List) IsLarge() bool { return l.index.bytes > MaxSmallBytes }

// Omitted returns the names that the bundle lacks because of Source.Project.
func (l *List) Omitted() []string { return l.omitted }

// Size returns the number of bytes that WriteTo writes.
func (l *List) Size() int64 { return l.index.Size() }

// Stamp returns a hash of all that Scan has seen, and the time of the newest change of a file.
// Lists with the same hash write the same bundle, unless a file has changed twice within the
// resolution of its file system's clock. The time is the present if the system does not record
// changes.
func (l *List) Stamp() (sum [sha256.Size]byte, changed time.Time) {
	h := sha256.New()
	var newest int64
	for _, f := range l.files {
		_, _ = fmt.Fprintf(h, "%q %d %d %d %d %d\n", f.Name, f.Kind, f.Size, f.Attributes, f.version, len(f.content)) // a hash has no errors
		_, _ = h.Write(f.content)
		newest = max(newest, f.version.changed)
		// Nothing tells when a section, or a file without a time of change, has last changed.
		lacksChangeTime := f.version.changed == 0 && f.path != "" && f.Kind != Folder
		if lacksChangeTime || f.section != nil {
			newest = time.Now().UnixNano()
		}
	}
	return [sha256.Size]byte(h.Sum(nil)), time.Unix(0, newest)
}

// WriteTo writes the bundle. It returns a *ChangedError if a file has changed since Scan.
func (l *List) WriteTo(w io.Writer) (int64, error) {
	return l.index.Write(w, func(i int, w io.Writer) error { return l.files[i].copyTo(w) })
}

func (s *scanned) copyTo(w io.Writer) error {
	if s.section != nil {
		_, err := io.Copy(w, io.NewSectionReader(s.section, 0, s.Size))
		return err
	}
	if s.path == "" {
		_, err := w.Write(s.content)
		return err
	}
	f, err := os.OpenFile(s.path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
	if err != nil {
		return err
	}
	defer f.Close()
	if err := s.checkUnchanged(f); err != nil {
		return err
	}
	n, err := io.Copy(w, io.LimitReader(f, s.Size+1)) // one more byte reveals that the file has grown
	if err != nil {
		return err
	}
	if n != s.Size {
		return &ChangedError{s.path}
	}
	return s.checkUnchanged(f)
}

func (s *scanned) checkUnchanged(f *os.File) error {
	info, err := f.Stat()
	if err == nil && versionOf(info) != s.version {
		return &ChangedError{s.path}
	}
	return err
}

// version identifies a file in one state. Fields that the system does not report are 0.
type version struct {
	device, inode     uint64
	size              int64
	modified, changed int64 // mtime and ctime, in Unix nanoseconds
}

func versionOf(info fs.FileInfo) version {
	v := version{size: info.Size(), modified: info.ModTime().UnixNano()}
	v.device, v.inode, v.changed = identify(info)
	return v
}
