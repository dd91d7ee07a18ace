package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning/advice"
)

// Prepare places the files of a call. Shared and common files stay in the folder between calls, so
// it places only those that the last sweep has not found unchanged. Input and inherited files are
// new for each call. The worker records the stamp and a checksum of each placed file, by which
// hasContent later notices a change.

// Contents lists the files and links that a call finds in its folder.
type Contents struct {
	Shared, Input *api.Manifest     // bundles; can be nil
	Links         map[string]string // paths of granted folders, by their names in the folder
	Folders       []string          // further folders, unless a file or link is in their place
	Attributes    bool              // Collect keeps the modes of the files and the order of their times

	// The files from earlier jobs of a pipeline. The folder keeps the Common ones like the shared
	// files, for the next call.
	Inherited, Common []mapjob.Files
}

// datedSpan is the period over which the worker spreads the modification times of a bundle's files,
// to keep their order. The period of the shared files precedes the period of the input files.
const datedSpan = time.Minute

// placedFile is a file or a folder that the worker has put into a Folder.
type placedFile struct {
	bundle.Entry
	offset      int64     // of the content in its bundle
	sum         uint64    // of the content
	modTime     time.Time // of its last modification
	stamp       stamp
	seenInSweep int           // the last sweep after which it was in its place
	origin      *mapjob.Files // nil unless it is from an earlier job
}

// seed is secret, so no call can make two contents with the same sum.
var seed = maphash.MakeSeed()

func newSum() *maphash.Hash {
	h := &maphash.Hash{}
	h.SetSeed(seed)
	return h
}

// Prepare gives the folder exactly these contents, and empties the temporary folder unless KeepTemp
// applies. After an error the caller must call Remove.
func (f *Folder) Prepare(ctx context.Context, contents Contents) error {
	key := sharedKeyOf(contents.Shared, contents.Common)
	if key != f.sharedKey {
		// Only a sweep removes the old shared files.
		if f.shared != nil {
			f.swept = false
		}
		f.forgetShared()
	}
	if !f.swept {
		if err := f.Clean(); err != nil {
			return err
		}
	}
	f.swept = false
	if err := f.placeBundles(ctx, contents); err != nil {
		f.forgetShared() // they may be incomplete
		if errors.Is(err, bundle.ErrInvalid) {
			return permanentError(err)
		}
		return err
	}
	f.sharedKey = key
	f.keepsAttributes = contents.Attributes
	return cmp.Or(f.placeLinks(contents.Links), f.placeFolders(contents.Folders), f.readClock())
}

func (f *Folder) forgetShared() {
	f.sharedKey = ""
	f.sharedEntries, f.shared, f.common = nil, nil, nil
}

// placeFolders creates folders as if they belonged to the input.
func (f *Folder) placeFolders(names []string) error {
	for _, name := range names {
		if err := bundle.CheckName(name); err != nil {
			return permanentError(err)
		}
		// With the slash, the folder itself is among the parents.
		for folder := range bundle.Parents(name + "/") {
			p := f.placedAt(folder)
			if f.links[folder] != "" || (p != nil && p.Kind != bundle.Folder) {
				break
			}
			if p != nil {
				continue
			}
			if err := os.Mkdir(f.path+"/"+folder, 0o777); err != nil {
				return err
			}
			if f.input == nil {
				f.input = map[string]*placedFile{}
			}
			f.input[folder] = &placedFile{Entry: bundle.Entry{Name: folder, Kind: bundle.Folder}}
		}
	}
	return nil
}

func (f *Folder) placeBundles(ctx context.Context, contents Contents) error {
	var missing, missingCommon []*placedFile
	for _, p := range f.shared {
		switch {
		case p.seenInSweep == f.lastSweep: // the last sweep has found it unchanged
			continue
		case p.origin == nil: // an attached file, and none of an earlier job
			missing = append(missing, p)
		default:
			missingCommon = append(missingCommon, p)
		}
	}
	isNew := f.shared == nil
	needsShared := (contents.Shared != nil && isNew) || len(missing) > 0
	needsCommon := (len(contents.Common) > 0 && isNew) || len(missingCommon) > 0
	hasInputFiles := contents.Input != nil || len(contents.Inherited) > 0
	if !needsShared && !needsCommon && !hasInputFiles {
		return nil
	}
	root, err := f.openRoot()
	if err != nil {
		return err
	}
	defer root.Close()
	// Tools take a file for out of date if it is older than its source. So the attached files are the
	// oldest, and those of earlier jobs follow in the order of these jobs.
	if len(f.common) == 0 { // the common files keep their times
		f.productsAt = backdatedNow()
	}
	inputAt := f.productsAt
	if len(contents.Common)+len(contents.Inherited) > 0 {
		inputAt = inputAt.Add(-mapjob.MaxAge * datedSpan)
	}
	if needsShared {
		if err := f.placeShared(ctx, root, contents.Shared, missing, inputAt.Add(-datedSpan)); err != nil {
			return fmt.Errorf("shared files: %w", err)
		}
	}
	if needsCommon {
		if err := f.placeCommon(ctx, root, contents.Common, missingCommon); err != nil {
			return err
		}
	}
	f.input = map[string]*placedFile{}
	if contents.Input != nil {
		if err := f.placeInput(ctx, root, contents.Input, inputAt); err != nil {
			return err
		}
	}
	return f.placeInherited(ctx, root, contents.Inherited)
}

func (f *Folder) placeInput(ctx context.Context, root *os.Root, m *api.Manifest, newest time.Time) error {
	value := f.dir.cfg.Download(ctx, m)
	defer value.Close()
	r, err := bundle.NewReader(value)
	if err == nil {
		if err := bundle.CheckApart(r.Entries, f.sharedEntries); err != nil {
			return permanentError(err)
		}
		err = f.unpack(root, r, f.input, newest, nil)
	}
	if err != nil {
		return fmt.Errorf("input files: %w", err)
	}
	return nil
}

// placeShared copies the missing shared files from the cache, or all if the folder has none.
func (f *Folder) placeShared(ctx context.Context, root *os.Root, m *api.Manifest, missing []*placedFile, newest time.Time) error {
	return f.dir.readCached(ctx, m, func(file *os.File) error {
		if f.shared == nil {
			r, err := bundle.NewReader(contextReader{ctx, file})
			if err != nil {
				return err
			}
			f.sharedEntries, f.shared = r.Entries, make(map[string]*placedFile, len(r.Entries))
			return f.unpack(root, r, f.shared, newest, nil)
		}
		for _, p := range missing {
			if err := f.place(root, p, contextReader{ctx, io.NewSectionReader(file, p.offset, p.Size)}); err != nil {
				return err
			}
		}
		return nil
	})
}

// readCached calls read with the file of a value in the cache.
func (d *Dir) readCached(ctx context.Context, m *api.Manifest, read func(*os.File) error) error {
	cached, err := d.cache.get(ctx, m)
	if err != nil {
		return err
	}
	defer cached.Release()
	file, err := os.Open(cached.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	err = read(file)
	if s, statErr := stampOfOpen(int(file.Fd())); statErr != nil || s != cached.stamp {
		return fmt.Errorf("the file %s of the cache changed while the worker read it", cached.Path)
	}
	return err
}

// unpack places all files of a bundle, and records them in the given map, which is f.shared or
// f.input. The argument newest is the modification time for the newest file.
func (f *Folder) unpack(root *os.Root, r *bundle.Reader, files map[string]*placedFile, newest time.Time, origin *mapjob.Files) error {
	dates := bundle.NewDates(r.Entries, newest, datedSpan)
	return r.Each(func(e bundle.Entry, content io.Reader) error {
		if rival := f.clashingEntry(e); rival != nil {
			return clashError(rival, e, origin, content)
		}
		if e.Kind == bundle.Folder && files[e.Name] != nil {
			return nil
		}
		for parent := range bundle.Parents(e.Name) {
			if files[parent] == nil {
				files[parent] = &placedFile{Entry: bundle.Entry{Name: parent, Kind: bundle.Folder}, seenInSweep: f.lastSweep, origin: origin}
			}
		}
		if e.Mode == 0 && e.Kind != bundle.Folder { // the bundle stores no mode for the usual one
			e.Mode = e.Kind.UsualMode() // whatever the umask of this worker is
		}
		files[e.Name] = &placedFile{Entry: e, offset: r.Offset, modTime: dates.Of(e), origin: origin}
		return f.place(root, files[e.Name], content)
	})
}

// place creates a file or a folder, and records its state, so that a change is noticed.
func (f *Folder) place(root *os.Root, p *placedFile, content io.Reader) (err error) {
	sum := newSum()
	p.seenInSweep = f.lastSweep
	if err := bundle.Create(root, p.Entry, io.TeeReader(content, sum)); err != nil || p.Kind == bundle.Folder {
		return err
	}
	if err := root.Chtimes(p.Name, time.Time{}, p.modTime); err != nil {
		return err
	}
	p.sum = sum.Sum64()
	p.stamp, err = stampIn(root, p.Name)
	f.newestChange = max(f.newestChange, p.stamp.changed)
	if p.Size >= largeFileBytes {
		f.newestLargeChange = p.stamp.changed
	}
	return err
}

func stampIn(root *os.Root, name string) (stamp, error) {
	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return stamp{}, err
	}
	defer file.Close()
	return stampOfOpen(int(file.Fd()))
}

func (f *Folder) placeLinks(links map[string]string) error {
	f.links = links
	for _, name := range slices.Sorted(maps.Keys(links)) {
		if f.placedAt(name) != nil {
			return permanentError(advice.Add(fmt.Errorf("the granted folder %q has the same name as a file or folder of the task", name), "rename one"))
		}
		if err := os.Symlink(links[name], f.path+"/"+name); err != nil {
			return err
		}
	}
	return nil
}

// placedAt returns the file or folder that the worker has created under a name, or nil.
func (f *Folder) placedAt(name string) *placedFile { return cmp.Or(f.input[name], f.shared[name]) }

// Waiting for the next tick of the file system's clock is faster than reading a file of
// largeFileBytes again in hasContent.
const (
	largeFileBytes = 16 << 20
	tickWait       = time.Millisecond
	maxTickWaits   = 10
)

// readClock records the time of the file system before the call, unless the last reading is later
// than all placed files. A file that has changed before that time gets a new change time with any
// write of the call. readClock touches a directory to read the clock, and briefly waits for the
// clock to pass the large files.
func (f *Folder) readClock() error {
	if f.newestChange == 0 || f.clockBeforeCall > f.newestChange {
		return nil
	}
	for waits := 0; ; waits++ {
		if err := os.Chtimes(f.Temp(), time.Time{}, time.Now()); err != nil {
			return err
		}
		s, err := stampAt(unix.AT_FDCWD, f.Temp())
		f.clockBeforeCall = s.changed
		if err != nil || f.clockBeforeCall > f.newestLargeChange || waits == maxTickWaits {
			return err
		}
		time.Sleep(tickWait)
	}
}

// hasContent reports whether a file with the stamp s has the content that the worker has put there.
// The change time proves that, except for a file that was written in the tick of the clock in which
// the call began. Then the content decides.
func (f *Folder) hasContent(dir int, name string, s stamp, p *placedFile) bool {
	// On a volatile file system, writes to a mapped file do not change its times.
	if s == p.stamp && s.changed < f.clockBeforeCall && !f.dir.volatile {
		return true
	}
	fd, err := openAt(dir, name, 0)
	if err != nil {
		return false
	}
	file := os.NewFile(uintptr(fd), name)
	defer file.Close()
	if now, err := stampOfOpen(fd); err != nil || now != s {
		return false
	}
	sum := newSum()
	n, err := io.CopyBuffer(sum, io.LimitReader(file, p.Size+1), make([]byte, min(p.Size+1, bufferBytes)))
	return err == nil && n == p.Size && sum.Sum64() == p.sum
}

// Names returns the sorted names that Prepare has put at the top of the folder.
func (f *Folder) Names() []string {
	names := slices.Collect(maps.Keys(f.links))
	for _, files := range []map[string]*placedFile{f.shared, f.input} {
		for name := range files {
			if !strings.Contains(name, "/") {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
