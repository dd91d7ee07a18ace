package bundle

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Many inputs of a job create files, and the user wants them all in one folder, as with "farm run
// --out-dir results". The files of one input arrive as a bundle, and that input is their origin.
// Each bundle passes three stages:
//
//   - Write stages its files: it copies them into a hidden folder.
//   - setTimes gives them their modification times; see outdir_times.go.
//   - One goroutine publishes them: it gives them their real names; see outdir_publish.go.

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
	// keepsExisting means that the folder has the whole bundle unchanged, so the existing file
	// stays.
	keepsExisting bool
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
		isUnchanged := origin.Reused && !origin.Failed && d.hasAllUnchanged(files)
		for i := range files {
			files[i].keepsExisting = isUnchanged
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

// writeError adds the file and its origin to an error.
func (d *OutDir) writeError(f *staged, err error) error {
	return fmt.Errorf("cannot write the file %q of %s into %s: %w", f.Name, f.origin.Text, d.path, err)
}

// maxUnpublished is the number of staged files from which Write waits for the disk.
const maxUnpublished = 4096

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
