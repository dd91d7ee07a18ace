package bundle

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
)

// One goroutine publishes the staged files of an OutDir. It takes all files that wait, and syncs
// them together. For each file, it then does three things:
//
//   - place chooses the name. If input 1 has created log.txt, a different log.txt of input 2 is a
//     conflict, and is diverted below ConflictFolder. So is a file that may not replace an existing
//     one.
//   - move renames the file, unless the fence forbids it. The fence knows the protected paths, such
//     as the data folder of a farm.
//   - factOf makes the fact for the ledger, which says that farm has written this file.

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
	// The files of a failed origin do not go to their names, but below FailedFolder.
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
	if f.keepsExisting && name == f.Name {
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

// makeFolder is os.MkdirAll with an error that names a broken link.
func makeFolder(path string) error {
	err := os.MkdirAll(path, 0o777)
	if e, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("the link %s leads to no folder; repair or remove it", filepath.Clean(e.Path))
	}
	return err
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// inFolder returns the path of a name. filepath.Join would clean the folder, which changes the
// meaning of "link/..".
func inFolder(folder, name string) string {
	return folder + string(filepath.Separator) + filepath.FromSlash(name)
}
