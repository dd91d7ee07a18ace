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
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"farm/internal/agent/attempts"
	"farm/internal/base/text"
	"farm/internal/chunk/bundle"
	"farm/internal/work/kinds"
)

// After a call, a collector walks the folder, and lists the outputs: all that differs from what the
// worker has placed there. It then writes them as one bundle for the report. A small bundle waits
// for its upload in memory, and others wait on the disk (spool.go, parked.go).

// maxInMemoryBytes is the greatest size of a bundle that waits in memory for its upload.
const maxInMemoryBytes = 32 << 10

// output is a file or an empty folder that a call has created.
type output struct {
	bundle.Entry
	stamp  stamp
	path   string // of its content, below the working directory
	inHome bool   // the path is below the temporary folder instead, which contains HOME
}

// CollectOptions has the options of Collect.
type CollectOptions struct {
	Large bool // the files can have more than bundle.MaxSmallBytes
	Ended bool // the call has no process any more, so its files need no copy
	Named bool // the report gets Outcome.FileNames and FileEntries
	// Parked means that further calls come before the upload. The bundle then gets a file of its
	// own, outside the limited space for bundles that wait for uploads (see spool). Otherwise those
	// calls could wait for that space.
	Parked bool
	// SkipsSpecial leaves out sockets, pipes and the links that lead to no file in the folder, instead
	// of refusing them. The report names such a link.
	SkipsSpecial bool
	WithHome     bool // the new files below HOME count too
	Passing      Passing
	Room         uint64 // greatest size of the bundle; 0: the usual limits
}

// Collect adds the files that the call has created or changed to its report. The folder is free
// afterwards. The report must then reach agent.Agent.Finish, or the caller must call its Release.
func (f *Folder) Collect(ctx context.Context, report *attempts.Report, options CollectOptions) (err error) {
	c := collector{Folder: f, ctx: ctx, callEnded: options.Ended, skipsSpecial: options.SkipsSpecial, withHome: options.WithHome, index: bundle.Index{Small: !options.Large}}
	defer func() {
		if err == nil && options.WithHome { // after an error, the caller can try again
			f.home.counted = c.inHome
		}
	}()
	if err := c.list(); err != nil {
		return err
	}
	if c.skippedLink != "" {
		report.Outcome.LostLink = text.Clip(text.Valid(c.skippedLink), maxExample)
		notice := fmt.Sprintf("the created files lack the link %.200q, because it leads to no file in the folder of the run", c.skippedLink)
		report.Outcome.Notice = cmp.Or(report.Outcome.Notice, notice)
	}
	if err := c.reportInherited(report.Complete, options.Passing); err != nil {
		return err
	}
	if len(c.outputs) == 0 {
		return nil
	}
	if size := uint64(c.index.Size()); options.Room > 0 && size > options.Room {
		return taskErrorf("%s", kinds.NoRoomForFiles(size, options.Room))
	}
	if options.Named {
		report.Outcome.FileNames, report.FileEntries = bundle.HashOfNames(c.index.Entries()), c.index.Entries()
	}
	if options.Parked {
		return c.park(report)
	}
	if c.index.Size() > maxInMemoryBytes {
		return c.spoolBundle(report)
	}
	b := bytes.NewBuffer(make([]byte, 0, c.index.Size()))
	if err := c.write(b); err != nil {
		return err
	}
	report.Files = io.NewSectionReader(bytes.NewReader(b.Bytes()), 0, c.index.Size())
	return nil
}

// Created describes the regular files that calls have created or changed.
type Created struct {
	Count   uint64
	Example string // the name of one of them
}

// Count adds the files that the call has created, also below HOME, to the count of earlier calls.
func (f *Folder) Count(ctx context.Context, files *Created) {
	c := collector{Folder: f, ctx: ctx, counted: files, withHome: true}
	_ = c.list() // it fails only if the attempt ends or its folder vanishes, and then the report does not count
	f.home.counted = c.inHome
}

// HasCreated reports whether the call has created or changed a regular file.
func (f *Folder) HasCreated(ctx context.Context) bool {
	c := collector{Folder: f, ctx: ctx, counted: &Created{}}
	_ = c.list() // as in Count
	return c.counted.Count > 0
}

// collector finds the outputs in a folder, and writes their bundle.
type collector struct {
	*Folder
	ctx       context.Context
	counted   *Created // if set, list only counts the files, and skips entries that Collect refuses
	callEnded bool     // CollectOptions.Ended
	outputs   []output
	index     bundle.Index
	withHome  bool            // CollectOptions.WithHome
	inHome    map[stamp]bool  // all files that listHome has found
	untouched map[string]bool // the placed entries that the call has left alone; nil without inherited files

	skipsSpecial bool   // CollectOptions.SkipsSpecial
	skippedLink  string // the name of one link
}

// list fills outputs and index.
func (c *collector) list() error {
	top, err := enterTop(c.path, c.work, permToRead)
	if err != nil {
		return err
	}
	defer top.close()
	if len(c.common)+len(c.inherited) > 0 {
		c.untouched = map[string]bool{}
	}
	if _, err := c.walk(top, ""); err != nil {
		return err
	}
	if c.withHome {
		c.listHome()
	}
	slices.SortFunc(c.outputs, func(a, b output) int { return bundle.Compare(a.Name, b.Name) })
	if c.keepsAttributes {
		c.addAttributes()
	}
	for _, o := range c.outputs {
		if err := c.index.Add(o.Entry); err != nil {
			return taskErrorf("cannot keep the created files: %w", err)
		}
	}
	return nil
}

// walk records the outputs below a folder, and reports whether the folder is empty. prefix is the
// name of the folder in the bundle, with a final slash.
func (c *collector) walk(folder openFolder, prefix string) (empty bool, err error) {
	empty = true
	err = folder.each(func(base string) error {
		empty = false
		if len(c.outputs) > bundle.MaxFiles {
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

// examine records one entry of a folder if it is an output. base is its name in that folder, and
// name is its path in the bundle.
func (c *collector) examine(folder openFolder, base, name string) error {
	if err := bundle.CheckName(name); err != nil {
		return taskErrorf("cannot keep the created files: %w", err)
	}
	current, err := stampAt(folder.fd, base)
	// The call may have made the file unreadable for its owner.
	if err == nil && current.isFile() && current.mode&0o400 == 0 {
		if err = chmodAt(folder.fd, base, current.mode&0o777|0o400); err == nil {
			current, err = stampAt(folder.fd, base)
		}
	}
	switch placed := c.placedAt(name); { // what the worker has placed under this name, or nil
	case err != nil:
		return err
	case current.isFolder():
		child, err := enterFolder(folder.fd, base, permToRead)
		if err != nil {
			return changedWhileRead(name, err)
		}
		defer child.close()
		empty, err := c.walk(child, name+"/")
		isPlaced := placed != nil && placed.Kind == bundle.Folder
		if empty && isPlaced && c.untouched != nil {
			c.untouched[name] = true
		}
		// An empty folder is an output if the call has created it.
		if err == nil && empty && c.counted == nil && !isPlaced {
			c.outputs = append(c.outputs, output{Entry: bundle.Entry{Name: name, Kind: bundle.Folder}})
		}
		return err
	case current.isFile():
		if !c.isAsPlaced(folder.fd, base, current, placed) {
			c.add(newOutput(name, name, current))
		} else if c.untouched != nil {
			c.untouched[name] = true
		}
		return nil
	case c.links[name] != "": // the link to a granted folder
		return nil
	case c.skipsSpecial || c.counted != nil:
		if current.fileType()&fs.ModeSymlink != 0 {
			c.addLink(name)
		}
		return nil
	}
	return advisedError(fmt.Errorf("cannot keep %q, because it is %s", name, bundle.Describe(current.fileType())),
		"create only regular files and folders, and put other things into $TMPDIR")
}

// newOutput returns the output for a regular file whose content is at a path.
func newOutput(name, path string, s stamp) output {
	return output{Entry: bundle.Entry{Name: name, Kind: bundle.KindOf(fs.FileMode(s.mode)), Size: s.size}, stamp: s, path: path}
}

// addLink records a link as the file to which it leads, if that is in the working directory. copyFile
// opens the target through a root, so a link that changes meanwhile cannot lead outside.
func (c *collector) addLink(name string) {
	folder, folderErr := filepath.EvalSymlinks(c.path)
	target, targetErr := filepath.EvalSymlinks(c.path + "/" + name)
	path, isInside := strings.CutPrefix(target, folder+"/")
	if folderErr == nil && targetErr == nil && isInside {
		if s, err := stampAt(unix.AT_FDCWD, target); err == nil && s.isFile() {
			c.add(newOutput(name, path, s))
			return
		}
	}
	c.skippedLink = cmp.Or(c.skippedLink, name)
}

// isAsPlaced reports whether a regular file is still the one that the worker has placed under its
// name. placed is nil if the worker has placed none.
func (c *collector) isAsPlaced(dir int, base string, current stamp, placed *placedFile) bool {
	if placed == nil || placed.Kind != bundle.KindOf(fs.FileMode(current.mode)) || placed.Size != current.size {
		return false
	}
	if c.keepsAttributes && current.mode != placed.stamp.mode {
		return false
	}
	return current.id == placed.stamp.id && current.modified == placed.stamp.modified && c.hasContent(dir, base, current, placed)
}

// add records a file.
func (c *collector) add(o output) {
	if c.counted == nil {
		c.outputs = append(c.outputs, o)
		return
	}
	c.counted.Count++
	c.counted.Example = cmp.Or(c.counted.Example, o.Name)
}

// changedWhileRead returns the error of the task for a file that is not as it was listed. It keeps
// an err that no change of the folder explains, such as one of the disk.
func changedWhileRead(name string, err error) error {
	causedByChange := []unix.Errno{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.EACCES, unix.ENXIO}
	if errno, ok := errors.AsType[unix.Errno](err); ok && !slices.Contains(causedByChange, errno) {
		return err
	}
	return advisedError(fmt.Errorf("%q changed while farm read it", name), "finish all writing before the call returns or saves a checkpoint")
}

// write writes the bundle. Each file must still be as walk has seen it.
func (c *collector) write(w io.Writer) error {
	root, err := c.openRoot()
	if err != nil {
		return err
	}
	defer root.Close()
	_, err = c.index.Write(w, func(i int, w io.Writer) error { return c.copyFile(root, c.outputs[i], w) })
	return err
}

// open opens the content of an output. root is the working directory.
func (c *collector) open(root *os.Root, o output) (file *os.File, err error) {
	if o.inHome {
		if root, err = os.OpenRoot(c.Temp()); err != nil {
			return nil, err
		}
		defer root.Close()
	}
	return root.OpenFile(o.path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
}

func (c *collector) copyFile(root *os.Root, o output, w io.Writer) error {
	file, err := c.open(root, o)
	if err != nil {
		return changedWhileRead(o.Name, err)
	}
	defer file.Close()
	if s, err := stampOfOpen(int(file.Fd())); err != nil || s != o.stamp {
		return changedWhileRead(o.Name, err)
	}
	n, err := io.Copy(w, io.LimitReader(contextReader{c.ctx, file}, o.Size))
	if err != nil {
		return err
	}
	if s, err := stampOfOpen(int(file.Fd())); err != nil || s != o.stamp || n != o.Size {
		return changedWhileRead(o.Name, err)
	}
	return nil
}
