package bundle

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// maxUnpublished is the number of staged files from which Write waits for the disk.
const maxUnpublished = 4096

// OutDir writes the bundles of many inputs into one folder. The first input that creates a name
// keeps it. A different file with that name is a conflict, and goes below ConflictFolder. An OutDir
// is safe for concurrent use.
//
// Write stages files: it puts them into a hidden staging folder. One goroutine then publishes all
// files that wait there: it syncs them together, and renames them. So even after a power failure
// each file is whole, and small files share the wait.
//
// OutDir follows the links to folders that it finds. They are the user's own, because a bundle
// cannot contain a link. It never writes into the data folder of a farm, and treats such a name as
// a conflict.
//
// Each published file is noted in the ledger, a list in the user's cache folder (see ledger.go). So
// a later OutDir, also in another process, may replace the file.
type OutDir struct {
	// Overwrite lets a bundle replace any file. Otherwise an existing file is replaced only if
	// nothing is lost, for example because it is in Products: the farm still keeps a created file
	// with the same name and content. Products can be nil. Set both fields before the first Write.
	Overwrite bool
	Products  Products

	path    string
	staging *staging

	newestMu sync.Mutex
	newest   time.Time // the latest modification time of the staged files so far

	mu         sync.Mutex
	changed    sync.Cond // signals that published has grown
	waiting    []staged
	added      int      // entries that have ever been in waiting
	published  int      // added entries that are done
	publishing bool     // publishWaiting runs
	delivered  Delivery // since the last Flush
	err        error    // the first failure of publish

	// Only the goroutine that publishes uses these fields.
	places places
	fence  *fence
	ledger ledger // only reads; addToLedger writes
	search productSearch
	// The files that were published, by their identity on disk; it finds two names of one file, as
	// with links or a disk that ignores case.
	written map[version]claim
	folders map[string]bool // the folders that have got new names, which Close syncs
	// By device: a staging folder on each other file system that has received files.
	otherDevices map[uint64]*staging
}

// staged is an entry that waits to be published.
type staged struct {
	Entry
	origin   Origin
	temp     string     // its name in the staging folder; empty for a folder
	sum      contentSum // compares it with the files of other inputs
	checksum checksum   // identifies its content in the ledger
	exists   bool       // the folder has all files of its bundle unchanged, so the existing file stays
}

// OpenOutDir creates the folder if necessary, and removes the temporary files of a killed process
// from it. private lists the files and folders that no bundle may change, besides the data folders
// of farms.
func OpenOutDir(path string, private ...string) (*OutDir, error) {
	fence, err := newFence(path, private)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(path, 0o777); err != nil {
		return nil, err
	}
	s, err := openStaging(path)
	if err != nil {
		return nil, fmt.Errorf("cannot write into %s: %w", path, err)
	}
	d := &OutDir{
		path: path, staging: s, places: places{}, fence: fence,
		written: map[version]claim{}, folders: map[string]bool{}, otherDevices: map[uint64]*staging{},
	}
	d.changed.L = &d.mu
	return d, nil
}

// Write reads a bundle. Its files appear soon afterwards, each as a whole, and replace the existing
// files that mayTakeName permits. Write has no effect if it cannot read the bundle. It also fails
// if the file of an earlier call could not be put into its place.
func (d *OutDir) Write(origin Origin, r *Reader) error {
	var files []staged
	err := r.Each(func(e Entry, content io.Reader) error {
		if strings.HasPrefix(e.Name, stagingPrefix) {
			return fmt.Errorf("%s has created %q, but names that start with %q are reserved", origin.Text, e.Name, stagingPrefix)
		}
		files = append(files, staged{Entry: e, origin: origin})
		if e.Kind == Folder {
			return nil
		}
		f := &files[len(files)-1]
		if err := d.stage(f, content); err != nil {
			return d.writeError(f, err)
		}
		return nil
	})
	if err == nil {
		d.setTimes(files, RecentDates(r.Entries))
		// The files of a reused result are usually in the folder already, and then keep their
		// times.
		allExist := origin.Reused && !origin.Failed && d.hasAllUnchanged(files)
		for i := range files {
			files[i].exists = allExist
		}
		err = d.enqueue(files)
	}
	if err != nil {
		for _, f := range files {
			if f.temp != "" {
				_ = d.staging.root.Remove(f.temp) // Close tries again
			}
		}
	}
	return err
}

// stage writes the content of a file into the staging folder.
func (d *OutDir) stage(f *staged, content io.Reader) error {
	f.temp = d.staging.newName()
	temp, hash := f.Entry, newSum()
	temp.Name = f.temp
	const eager = true // the writing to disk starts early, because publish will sync the file
	err := create(d.staging.root, temp, io.TeeReader(content, io.MultiWriter(hash, &f.checksum)), eager)
	f.sum = contentSum(hash.Sum64())
	return err
}

// setTimes sets the modification times of the staged files of a bundle. The files keep their order,
// and should be newer than the files of earlier bundles. The clock of a file system advances in
// steps, so two bundles would otherwise get the same time in one job and different times in the
// next.
//
// The dates come from a finer clock. They end at the present, and span a microsecond for each
// entry, which is less than the staging took. So they need no comparison with d.newest.
func (d *OutDir) setTimes(files []staged, dates Dates) {
	d.newestMu.Lock()
	defer d.newestMu.Unlock()
	if len(files) == 1 && files[0].temp != "" { // a single file needs no order within its bundle
		d.makeNewest(files[0].temp)
		return
	}
	for _, f := range files {
		if f.temp != "" {
			d.setTime(f.temp, dates.Of(f.Entry).Round(0)) // without the monotonic clock, as in the time of a file
		}
	}
}

// makeNewest makes a staged file newer than all earlier ones. The caller holds d.newestMu.
func (d *OutDir) makeNewest(temp string) {
	info, err := d.staging.root.Lstat(temp)
	if err != nil {
		return
	}
	if info.ModTime().After(d.newest) { // it can keep the time from its file system
		d.newest = info.ModTime()
		return
	}
	d.setTime(temp, d.newest.Add(time.Microsecond))
}

// setTime sets the modification time of a staged file. The caller holds d.newestMu.
func (d *OutDir) setTime(temp string, date time.Time) {
	if date.After(d.newest) {
		d.newest = date
	}
	_ = d.staging.root.Chtimes(temp, time.Time{}, date) // some file systems refuse this, and the content matters more
}

func (d *OutDir) writeError(f *staged, err error) error {
	return fmt.Errorf("cannot write the file %q of %s into %s: %w", f.Name, f.origin.Text, d.path, err)
}

// enqueue hands the files of one input to the goroutine that publishes, and starts it if necessary.
func (d *OutDir) enqueue(files []staged) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.waiting) >= maxUnpublished {
		d.changed.Wait()
	}
	if d.err != nil {
		return d.err
	}
	d.waiting = append(d.waiting, files...)
	d.added += len(files)
	if !d.publishing {
		d.publishing = true
		go d.publishWaiting()
	}
	return nil
}

// publishWaiting publishes batches of staged files until none waits.
func (d *OutDir) publishWaiting() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.waiting) > 0 {
		files := d.waiting
		d.waiting = nil
		d.mu.Unlock()
		delivery, err := d.publish(files)
		d.mu.Lock()
		d.delivered.Files += delivery.Files
		d.delivered.Bytes += delivery.Bytes
		d.delivered.Conflicts = append(d.delivered.Conflicts, delivery.Conflicts...)
		d.published += len(files)
		d.err = cmp.Or(d.err, err)
		d.changed.Broadcast()
	}
	d.publishing = false
}

// publish syncs files, moves them to their places, and notes them in the ledger. It returns the
// first error.
func (d *OutDir) publish(files []staged) (delivery Delivery, firstErr error) {
	var temps []string
	for _, f := range files {
		if f.temp != "" {
			temps = append(temps, f.temp)
		}
	}
	if err := d.staging.sync(temps); err != nil {
		return delivery, fmt.Errorf("cannot write into %s: %w", d.path, err)
	}
	var facts []fact
	for i := range files {
		f := &files[i]
		name := d.place(f, &delivery)
		if name == f.Name && !d.mayTakeName(f) {
			name = delivery.divert(Conflict{Origin: f.origin, Name: f.Name, Existing: true})
		}
		if name == "" { // the folder has received this file already
			_ = d.staging.root.Remove(f.temp) // Close tries again
			continue
		}
		if err := d.move(f, name); err != nil {
			firstErr = cmp.Or(firstErr, d.writeError(f, err))
			continue
		}
		delivery.count(f.Entry)
		facts = append(facts, d.factOf(name, f.checksum))
		d.folders["."] = true
		for parent := range Parents(name) {
			d.folders[parent] = true
		}
	}
	addToLedger(facts)
	return delivery, firstErr
}

// place returns the name that a staged entry gets in the folder, or "" if the folder has received
// that file already. Besides the clashes of names that places.place finds, it handles two cases: a
// protected path, and a name that leads to a file which an earlier input has written under another
// name.
func (d *OutDir) place(f *staged, delivery *Delivery) string {
	if !f.origin.Failed && d.fence.protectorOfName(f.Name) != "" {
		return delivery.divert(Conflict{Origin: f.origin, Name: f.Name})
	}
	name := d.places.place(f.origin, f.Entry, f.sum, delivery)
	if name != f.Name || f.Kind == Folder {
		return name
	}
	old, err := os.Lstat(inFolder(d.path, name))
	if err != nil {
		return name
	}
	earlierClaim, found := d.written[versionOf(old)]
	if !found {
		return name
	}
	// The name leads to the file of an earlier input, so place the entry again against that claim.
	d.places[name] = earlierClaim
	return d.places.place(f.origin, f.Entry, f.sum, delivery)
}

// inFolder returns the path of a name. filepath.Join would clean the folder, which changes the
// meaning of "link/..".
func inFolder(folder, name string) string {
	return folder + string(filepath.Separator) + filepath.FromSlash(name)
}

// move puts a staged entry into the folder under the given name, and remembers the file in
// d.written.
func (d *OutDir) move(f *staged, name string) error {
	if _, err := filepath.Localize(strings.ToValidUTF8(name, "_")); err != nil { // Windows has further ways out of a folder
		return errors.New("this system does not allow the name")
	}
	if protected := d.fence.protectorOfName(name); protected != "" {
		return fmt.Errorf("a link leads to %s, where farm keeps its data or tokens; remove the link", protected)
	}
	to := inFolder(d.path, name)
	if f.Kind == Folder {
		return makeFolder(to)
	}
	// A file may replace a regular file or a link, but no folder and no special file.
	if old, err := os.Stat(to); err == nil {
		if old.IsDir() {
			return errors.New("a folder has that name; to write into it, end its name with a slash in the command")
		}
		if !old.Mode().IsRegular() && !isLink(to) {
			return fmt.Errorf("%s has that name; remove it", Describe(old.Mode()))
		}
	}
	if f.exists && name == f.Name {
		_ = d.staging.root.Remove(f.temp) // Close tries again
	} else if err := d.rename(f.temp, name); err != nil {
		return err
	}
	if info, err := os.Lstat(to); err == nil && versionOf(info).inode != 0 { // the user may have moved it already
		d.written[versionOf(info)] = claim{owner: f.origin.Text, sum: f.sum}
	}
	return nil
}

// rename moves a file from the staging folder to a name.
func (d *OutDir) rename(temp, name string) error {
	from, folder, to := inFolder(d.path, temp), inFolder(d.path, path.Dir(name)), inFolder(d.path, name)
	if err := makeFolder(folder); err != nil {
		return err
	}
	err := os.Rename(from, to)
	if errors.Is(err, syscall.EXDEV) { // the folder is on another file system
		return d.moveAcrossDevices(from, folder, to)
	}
	return err
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// makeFolder is os.MkdirAll with an error that names a broken link.
func makeFolder(path string) error {
	err := os.MkdirAll(path, 0o777)
	if e, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("the link %s leads to no folder; repair or remove it", filepath.Clean(e.Path))
	}
	return err
}

// moveAcrossDevices moves a staged file into a folder of another file system, through a staging
// folder there.
func (d *OutDir) moveAcrossDevices(from, folder, to string) error {
	info, err := os.Stat(folder)
	if err != nil {
		return err
	}
	device := versionOf(info).device
	s := d.otherDevices[device]
	if s == nil {
		if s, err = openStaging(folder); err != nil {
			return err
		}
		d.otherDevices[device] = s
	}
	temp, err := s.copyIn(from)
	if err != nil {
		return err
	}
	if err := os.Rename(inFolder(s.root.Name(), temp), to); err != nil {
		return err
	}
	return os.Remove(from)
}

// Flush returns when all files of earlier calls of Write are in the folder. Its result describes
// the files that have arrived since the last Flush.
func (d *OutDir) Flush() (Delivery, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for added := d.added; d.published < added; {
		d.changed.Wait()
	}
	delivery := d.delivered
	d.delivered = Delivery{}
	return delivery, d.err
}

// Close flushes, makes the names durable, and removes the temporary files. No other call may be in
// progress.
func (d *OutDir) Close() error {
	_, err := d.Flush()
	if d.search.stop != nil {
		d.search.stop()
	}
	folders := slices.Collect(maps.Keys(d.folders))
	if len(d.otherDevices) == 0 {
		err = cmp.Or(err, d.staging.sync(folders))
	} else {
		err = cmp.Or(err, d.staging.syncEach(folders))
	}
	for _, s := range d.otherDevices {
		err = cmp.Or(err, s.close())
	}
	return cmp.Or(err, d.staging.close())
}
