package workdir

import (
	"cmp"
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/chunk/bundle"
	"farm/internal/program/protocol"
)

// maxExample is the length in bytes to which a report clips the name of a file.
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
	counted    map[stamp]bool // its files after the last Count or Collect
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

// listHome records the files below the folder of MakeHome that earlier calls have not left as they
// are, except for caches and settings. Their names begin with "home/".
func (c *collector) listHome() {
	h := &c.home
	if now, err := stampAt(unix.AT_FDCWD, h.path); err != nil || now == h.emptyStamp {
		return
	}
	c.inHome = map[stamp]bool{}
	// A folder that cannot be read has no known files.
	_ = walkHome(c.ctx, unix.AT_FDCWD, h.path, homeName+"/", 0, func(name string, s stamp) {
		c.inHome[s] = true
		if !h.counted[s] && len(c.outputs) <= bundle.MaxFiles {
			o := newOutput(name, name, s)
			o.inHome = true
			c.add(o)
		}
	})
}

// HasFilesInHome reports whether the call has created or changed a file below HOME that counts.
func (f *Folder) HasFilesInHome(ctx context.Context) bool {
	c := collector{Folder: f, ctx: ctx, counted: &Created{}}
	c.listHome()
	return c.counted.Count > 0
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
