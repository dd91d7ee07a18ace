package workdir

import (
	"cmp"
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/base/text"
	"farm/internal/chunk/bundle"
	"farm/internal/program/protocol"
)

// maxExample is the length in bytes to which CountHome clips the name in Created.Example.
const maxExample = 512

// Names of the folders for HOME and TMPDIR.
const (
	homeName    = "home"
	scratchName = "t"
)

// home is the folder for HOME. It lies in the temporary folder.
type home struct {
	path       string
	emptyStamp stamp          // as it was created
	counted    map[stamp]bool // its files at the last count
}

// Scratch returns the path for TMPDIR, which never contains HOME.
func (f *Folder) Scratch() string {
	if f.home.path == "" {
		return f.Temp()
	}
	return f.Temp() + "/" + scratchName
}

// MakeHome creates the folders for HOME and Scratch after Prepare, and returns the first. Their
// content lasts as long as the rest of Temp.
func (f *Folder) MakeHome() (path string, err error) {
	f.home = home{path: f.Temp() + "/" + homeName}
	if err := cmp.Or(os.MkdirAll(f.home.path, 0o777), os.MkdirAll(f.Scratch(), 0o777)); err != nil {
		return "", err
	}
	if err := os.Chtimes(f.home.path, time.Time{}, backdatedNow()); err != nil { // so any new entry changes the stamp
		return "", err
	}
	f.home.emptyStamp, err = stampAt(unix.AT_FDCWD, f.home.path)
	return f.home.path, err
}

// reusableInTemp returns the folders of MakeHome that a sweep only empties. Creating them again
// would take a twentieth of the time of a short command.
func (f *Folder) reusableInTemp() map[string]*placedFile {
	if f.home.path == "" {
		return nil
	}
	keep := map[string]*placedFile{}
	for _, name := range []string{homeName, scratchName} {
		if s, err := stampAt(unix.AT_FDCWD, f.Temp()+"/"+name); err == nil && s.size <= bloatedBytes {
			keep[name] = &placedFile{Entry: bundle.Entry{Name: name, Kind: bundle.Folder}}
		}
	}
	return keep
}

// CountHome adds to files.Count the files below the folder of MakeHome that are new or have changed
// since its last call, except for caches and settings.
//
// The warning about discarded files names one file, files.Example, and chooses its advice by that
// name. A file in HOME replaces any earlier example, because the usual advice, --out-dir or
// --keep-files, would not keep that file.
func (f *Folder) CountHome(ctx context.Context, files *Created) {
	h := &f.home
	if now, err := stampAt(unix.AT_FDCWD, h.path); err != nil || now == h.emptyStamp {
		return
	}
	before := h.counted
	h.counted = map[stamp]bool{}
	// A folder that cannot be read has no known files.
	_ = walkHome(ctx, unix.AT_FDCWD, h.path, bundle.InHome, 0, func(name string, s stamp) {
		h.counted[s] = true
		if !before[s] {
			files.Count++
			files.Example = text.Clip(name, maxExample)
		}
	})
}

// walkHome visits the regular files below the folder base in dir. The name that visit gets is
// prefix, followed by the path of the file within that folder.
func walkHome(ctx context.Context, dir int, base, prefix string, depth int, visit func(name string, s stamp)) error {
	folder, err := enterFolder(dir, base, permToRead)
	if err != nil {
		return err
	}
	defer folder.close()
	return folder.each(func(base string) error {
		switch s, err := stampAt(folder.fd, base); {
		case err != nil, depth == 0 && protocol.IsCache(base):
			return ctx.Err() // unreadable entries and the caches of tools do not count
		case s.isFile():
			visit(prefix+base, s)
		case s.isFolder() && depth < MaxDepth:
			_ = walkHome(ctx, folder.fd, base, prefix+base+"/", depth+1, visit) // the other folders still count
		}
		return ctx.Err()
	})
}
