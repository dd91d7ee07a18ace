package bundle

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
)

// maxUnpublished is the number of staged files from which Write waits for the disk.
const maxUnpublished = 4096

// OutDir writes the bundles of many inputs into one folder. It is safe for concurrent use.
//
// Write puts files into a hidden staging folder. One goroutine syncs all files that wait there together, and
// then renames them. So even after a power failure each file is whole, and small files share the wait.
type OutDir struct {
	path    string
	root    *os.Root
	staging *staging

	mu         sync.Mutex
	changed    sync.Cond        // signals that published has grown
	claims     map[string]claim // by name, also for the folders of files
	waiting    []staged
	added      int // entries that have ever been in waiting
	published  int // those of them that are done
	publishing bool
	err        error // the first failure of publish

	// Only the goroutine that publishes uses these fields.
	written map[version]staged // finds two names of one file, as with links or a disk that ignores case
	folders map[string]bool    // have new names
}

// claim is the use of a name by an input.
type claim struct {
	input  string
	folder bool
}

// staged is an entry that waits for its place.
type staged struct {
	Entry
	input string
	temp  string // empty for a folder
}

// OpenOutDir creates the folder if necessary, and removes the temporary files of a killed process from it.
func OpenOutDir(path string) (*OutDir, error) {
	if err := os.MkdirAll(path, 0o777); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	d := &OutDir{path: path, root: root, claims: map[string]claim{}, written: map[version]staged{}, folders: map[string]bool{}}
	d.changed.L = &d.mu
	if d.staging, err = newStaging(root); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write into %s: %w", path, err), root.Close())
	}
	return d, nil
}

// Write reads a bundle. Its files appear soon afterwards, each as a whole, and replace existing files and
// links. input describes the input in errors, as in `input 3 ("a.jpg")`. Write has no effect if it cannot
// read the bundle, or if another input has written one of the names. It also fails if the file of an earlier
// call could not be put into its place.
func (d *OutDir) Write(input string, r *Reader) error {
	var files []staged
	err := r.Each(func(e Entry, content io.Reader) (err error) {
		if strings.HasPrefix(e.Name, stagingPrefix) {
			return fmt.Errorf("%s has created %q, but names that start with %q are reserved", input, e.Name, stagingPrefix)
		}
		files = append(files, staged{Entry: e, input: input})
		if e.Kind == Folder {
			return nil
		}
		temp := d.staging.newName()
		files[len(files)-1].temp = temp
		if err := Create(d.root, Entry{temp, e.Kind, e.Size}, content); err != nil {
			return d.writeError(e.Name, input, err)
		}
		return nil
	})
	if err == nil {
		err = d.enqueue(files)
	}
	if err != nil {
		for _, f := range files {
			if f.temp != "" {
				_ = d.root.Remove(f.temp) // Close tries again
			}
		}
	}
	return err
}

func (d *OutDir) writeError(name, input string, err error) error {
	return fmt.Errorf("cannot write the file %q of %s into %s: %w", name, input, d.path, err)
}

// enqueue claims the names of one input, and passes its files on.
func (d *OutDir) enqueue(files []staged) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.waiting) >= maxUnpublished {
		d.changed.Wait()
	}
	if d.err != nil {
		return d.err
	}
	for _, f := range files {
		for parent := range Parents(f.Name) {
			if old, ok := d.claims[parent]; ok && !old.folder {
				return twiceError(old.input, f.input, parent)
			}
		}
		if old, ok := d.claims[f.Name]; ok && (!old.folder || f.Kind != Folder) {
			return twiceError(old.input, f.input, f.Name)
		}
	}
	for _, f := range files {
		for parent := range Parents(f.Name) {
			d.claims[parent] = claim{f.input, true}
		}
		d.claims[f.Name] = claim{f.input, f.Kind == Folder}
	}
	d.waiting, d.added = append(d.waiting, files...), d.added+len(files)
	if !d.publishing {
		d.publishing = true
		go d.publishWaiting()
	}
	return nil
}

func twiceError(first, second, name string) error {
	return fmt.Errorf("%w: %s and %s have both created %q; give the files of each input names of their own", ErrClash, first, second, name)
}

func (d *OutDir) publishWaiting() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.waiting) > 0 {
		files := d.waiting
		d.waiting = nil
		d.mu.Unlock()
		err := d.publish(files)
		d.mu.Lock()
		d.published, d.err = d.published+len(files), cmp.Or(d.err, err)
		d.changed.Broadcast()
	}
	d.publishing = false
}

// publish syncs files and moves them to their places. It returns the first error.
func (d *OutDir) publish(files []staged) (first error) {
	var temps []string
	for _, f := range files {
		if f.temp != "" {
			temps = append(temps, f.temp)
		}
	}
	if err := d.staging.sync(temps); err != nil {
		return fmt.Errorf("cannot write into %s: %w", d.path, err)
	}
	d.folders["."] = true
	for _, f := range files {
		if err := d.move(f); err != nil {
			first = cmp.Or(first, err)
			continue
		}
		for parent := range Parents(f.Name) {
			d.folders[parent] = true
		}
	}
	return first
}

func (d *OutDir) move(f staged) error {
	old, err := d.root.Lstat(f.Name)
	switch {
	case f.Kind == Folder:
		err = Create(d.root, f.Entry, nil)
	case errors.Is(err, fs.ErrNotExist):
		err = d.rename(f)
	case err != nil:
	case old.Mode().Type()&^fs.ModeSymlink != 0:
		err = fmt.Errorf("%s has that name; remove it", Describe(old.Mode()))
	default:
		if other, ok := d.written[versionOf(old)]; ok {
			return fmt.Errorf("%w (%q is the same file in %s)", twiceError(other.input, f.input, f.Name), other.Name, d.path)
		}
		err = d.rename(f)
	}
	if err != nil {
		return d.writeError(f.Name, f.input, err)
	}
	return nil
}

func (d *OutDir) rename(f staged) error {
	if err := withParents(d.root, f.Name, func() error { return d.root.Rename(f.temp, f.Name) }); err != nil {
		return err
	}
	if info, err := d.root.Lstat(f.Name); err == nil && versionOf(info).inode != 0 { // the user may have moved it already
		f.temp = ""
		d.written[versionOf(info)] = f
	}
	return nil
}

// Flush returns when all files of earlier calls of Write are in the folder.
func (d *OutDir) Flush() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for added := d.added; d.published < added; {
		d.changed.Wait()
	}
	return d.err
}

// Close flushes, makes the names durable, and removes the temporary files. No other call may be in progress.
func (d *OutDir) Close() error {
	err := d.Flush()
	return cmp.Or(err, d.staging.sync(slices.Collect(maps.Keys(d.folders))), d.staging.remove(), d.root.Close())
}
