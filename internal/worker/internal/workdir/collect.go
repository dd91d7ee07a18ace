package workdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"farm/internal/agent/attempts"
	"farm/internal/chunk/bundle"
	"farm/internal/work/kinds"
)

// memoryBytes is the greatest size of a bundle that waits in memory for its upload.
const memoryBytes = 32 << 10

// output is a file or an empty folder that a call has created.
type output struct {
	bundle.Entry
	stamp stamp
}

// Collection has the options of Collect.
type Collection struct {
	Large bool // the files can have more than bundle.MaxSmallBytes
	Ended bool // the call has no process any more, so its files need no copy
	Named bool // the report gets Outcome.FileNames and FileEntries
	// Parked means that further calls come before the upload. The bundle then gets a file of its
	// own, outside the limited space for bundles that wait for uploads (see spool). Otherwise those
	// calls could wait for that space.
	Parked bool
	// SkipsSpecial leaves out links, sockets and pipes, instead of refusing them. The report gets a
	// notice about a link.
	SkipsSpecial bool
	Room         uint64 // greatest size of the bundle; 0: the usual limits
}

// Collect adds the files that the call has created or changed to its report. The folder is free
// afterwards. The report must then reach agent.Agent.Finish, or the caller must call its Release.
func (f *Folder) Collect(ctx context.Context, r *attempts.Report, how Collection) error {
	c := collector{Folder: f, ctx: ctx, ended: how.Ended, skipsSpecial: how.SkipsSpecial, index: bundle.Index{Small: !how.Large}}
	if err := c.list(); err != nil {
		return err
	}
	if c.skippedLink != "" && r.Outcome.Notice == "" {
		r.Outcome.Notice = fmt.Sprintf("the created files lack %.200q, because farm keeps no symbolic links", c.skippedLink)
	}
	if len(c.found) == 0 {
		return nil
	}
	if size := uint64(c.index.Size()); how.Room > 0 && size > how.Room {
		return taskErrorf("%s", kinds.NoRoomForFiles(size, how.Room))
	}
	if how.Named {
		r.Outcome.FileNames, r.FileEntries = bundle.HashOfNames(c.index.Entries()), c.index.Entries()
	}
	if how.Parked {
		return c.park(r)
	}
	if c.index.Size() > memoryBytes {
		return c.spool(r)
	}
	b := bytes.NewBuffer(make([]byte, 0, c.index.Size()))
	if err := c.write(b); err != nil {
		return err
	}
	r.Files = io.NewSectionReader(bytes.NewReader(b.Bytes()), 0, c.index.Size())
	return nil
}

// Created describes the regular files that calls have created or changed.
type Created struct {
	Count   uint64
	Example string // the name of one of them
}

// Count adds the files of the call to those of earlier ones.
func (f *Folder) Count(ctx context.Context, files *Created) {
	c := collector{Folder: f, ctx: ctx, counted: files}
	_ = c.list() // it fails only if the attempt ends or its folder vanishes, and then the report does not count
}

// HasCreated reports whether the call has created or changed a regular file.
func (f *Folder) HasCreated(ctx context.Context) bool {
	var files Created
	f.Count(ctx, &files)
	return files.Count > 0
}

type collector struct {
	*Folder
	ctx     context.Context
	counted *Created // if set, list only counts the files, and skips entries that Collect refuses
	ended   bool     // as in Collection
	found   []output
	index   bundle.Index

	skipsSpecial bool   // as in Collection
	skippedLink  string // the name of one link
}

// list fills found and index.
func (c *collector) list() error {
	top, err := enterOwn(c.path, c.work, toRead)
	if err != nil {
		return err
	}
	defer top.close()
	if _, err := c.find(top, ""); err != nil {
		return err
	}
	slices.SortFunc(c.found, func(a, b output) int { return bundle.Compare(a.Name, b.Name) })
	if c.attributes {
		c.addAttributes()
	}
	for _, o := range c.found {
		if err := c.index.Add(o.Entry); err != nil {
			return taskErrorf("cannot keep the created files: %w", err)
		}
	}
	return nil
}

// find lists the outputs in a folder, whose name with a slash is prefix.
func (c *collector) find(folder openFolder, prefix string) (empty bool, err error) {
	empty = true
	err = folder.each(func(base string) error {
		empty = false
		if len(c.found) > bundle.MaxFiles {
			return advisedError(fmt.Errorf("cannot keep the created files: there are more than %d", bundle.MaxFiles), "keep such data in a granted folder")
		}
		if err := c.ctx.Err(); err != nil {
			return err
		}
		err := c.examine(folder, base, prefix+base)
		if _, refused := errors.AsType[*TaskError](err); refused && c.counted != nil {
			return nil
		}
		return err
	})
	return empty, err
}

func (c *collector) examine(folder openFolder, base, name string) error {
	if err := bundle.CheckName(name); err != nil {
		return taskErrorf("cannot keep the created files: %w", err)
	}
	s, err := stampAt(folder.fd, base)
	// The call may have made the file unreadable for its owner.
	if err == nil && s.isFile() && s.mode&0o400 == 0 {
		if err = chmodAt(folder.fd, base, s.mode&0o777|0o400); err == nil {
			s, err = stampAt(folder.fd, base)
		}
	}
	switch p := c.placedAt(name); { // what the worker has placed under this name, or nil
	case err != nil:
		return err
	case s.isFolder():
		child, err := enter(folder.fd, base, toRead)
		if err != nil {
			return changedWhileRead(name, err)
		}
		defer child.close()
		empty, err := c.find(child, name+"/")
		// An empty folder is an output if the call has created it.
		if err == nil && empty && c.counted == nil && (p == nil || p.Kind != bundle.Folder) {
			c.found = append(c.found, output{Entry: bundle.Entry{Name: name, Kind: bundle.Folder}})
		}
		return err
	case s.isFile():
		e := bundle.Entry{Name: name, Kind: bundle.KindOf(fs.FileMode(s.mode)), Size: s.size}
		// The file counts as created unless it is still the one that the worker has placed.
		if p == nil || p.Kind != e.Kind || p.Size != e.Size || c.attributes && s.mode != p.stamp.mode ||
			s.id != p.stamp.id || s.modified != p.stamp.modified || !c.hasContent(folder.fd, base, s, p) {
			c.add(output{e, s})
		}
		return nil
	case c.links[name] != "": // the link to a granted folder
		return nil
	case c.skipsSpecial:
		if s.fileType()&fs.ModeSymlink != 0 {
			c.skippedLink = cmp.Or(c.skippedLink, name)
		}
		return nil
	}
	return advisedError(fmt.Errorf("cannot keep %q, because it is %s", name, bundle.Describe(s.fileType())),
		"create only regular files and folders, and put other things into $TMPDIR")
}

// add records a file.
func (c *collector) add(o output) {
	if c.counted == nil {
		c.found = append(c.found, o)
		return
	}
	c.counted.Count++
	c.counted.Example = cmp.Or(c.counted.Example, o.Name)
}

// changedWhileRead returns the error of the task for a file that is not as it was listed. It keeps
// an err that no change of the folder explains, such as one of the disk.
func changedWhileRead(name string, err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok && !slices.Contains([]unix.Errno{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.EACCES, unix.ENXIO}, errno) {
		return err
	}
	return advisedError(fmt.Errorf("%q changed while farm read it", name), "finish all writing before the call returns or saves a checkpoint")
}

// write writes the bundle. Each file must still be as find has seen it.
func (c *collector) write(w io.Writer) error {
	root, err := c.openRoot()
	if err != nil {
		return err
	}
	defer root.Close()
	_, err = c.index.Write(w, func(i int, w io.Writer) error { return c.copy(root, c.found[i], w) })
	return err
}

func (c *collector) copy(root *os.Root, o output, w io.Writer) error {
	file, err := root.OpenFile(o.Name, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return changedWhileRead(o.Name, err)
	}
	defer file.Close()
	if s, err := stampOfOpen(int(file.Fd())); err != nil || s != o.stamp {
		return changedWhileRead(o.Name, err)
	}
	n, err := io.Copy(w, io.LimitReader(cancellable{c.ctx, file}, o.Size))
	if err != nil {
		return err
	}
	if s, err := stampOfOpen(int(file.Fd())); err != nil || s != o.stamp || n != o.Size {
		return changedWhileRead(o.Name, err)
	}
	return nil
}
