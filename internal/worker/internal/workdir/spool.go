package workdir

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"sort"

	"golang.org/x/sys/unix"

	"farm/internal/agent/attempts"
	"farm/internal/base/process/openfiles"
	"farm/internal/chunk/bundle"
)

// spoolBytes limits the bundles that wait for their uploads on disk. Small and large bundles have
// separate lanes, each with its own limit. Collect waits for space. A bundle that exceeds the limit
// takes all the space.
var spoolBytes = [attempts.Lanes]int64{attempts.Small: 512 << 20, attempts.Large: 2 * bundle.MaxSmallSize}

// minLinkedBytes is the size from which a spool links to a file instead of copying it.
const minLinkedBytes = 1 << 20

// spool is a bundle that waits on the disk for its upload. The large files of a call that has ended
// stay as they are, under new names outside its folder. All other bytes are in one file without a
// name.
type spool struct {
	file   *os.File
	copied int64     // bytes in file
	parts  []section // in the order of the bundle, without gaps
}

// section is a part of a spool.
type section struct {
	start, size int64  // in the bundle
	fileOffset  int64  // in the file of the spool, unless link is set
	link        string // path of a hard link to the file with these bytes; empty if they are copied
	stamp       stamp  // of link
}

func (s *spool) size() int64 {
	if len(s.parts) == 0 {
		return 0
	}
	last := s.parts[len(s.parts)-1]
	return last.start + last.size
}

// Write adds a copy of some bytes.
func (s *spool) Write(p []byte) (int, error) {
	if len(s.parts) == 0 || s.parts[len(s.parts)-1].link != "" {
		s.parts = append(s.parts, section{start: s.size(), fileOffset: s.copied})
	}
	n, err := s.file.Write(p)
	s.parts[len(s.parts)-1].size += int64(n)
	s.copied += int64(n)
	return n, err
}

// link adds the file at a path under a second name. It returns false if the file has changed since
// it was listed, or if it already has further names. Some file systems have no links.
func (s *spool) link(path, name string, listed stamp) bool {
	var before unix.Stat_t
	if statAt(unix.AT_FDCWD, path, &before) != nil || stampOf(&before) != listed || before.Nlink != 1 {
		return false
	}
	if os.Link(path, name) != nil {
		return false
	}
	if linked, err := stampAt(unix.AT_FDCWD, name); err != nil || !linked.sameContent(listed) {
		_ = os.Remove(name) // otherwise the next Open removes it
		return false
	}
	s.parts = append(s.parts, section{start: s.size(), size: listed.size, link: name, stamp: listed})
	return true
}

// sameContent reports whether two stamps belong to one file that nobody has written in between. Its
// names can differ.
func (s stamp) sameContent(other stamp) bool {
	return s.id == other.id && s.size == other.size && s.modified == other.modified
}

// ReadAt implements io.ReaderAt.
func (s *spool) ReadAt(p []byte, offset int64) (n int, err error) {
	i := sort.Search(len(s.parts), func(i int) bool { return s.parts[i].start+s.parts[i].size > offset })
	for _, part := range s.parts[i:] {
		if n == len(p) {
			break
		}
		skipped := offset + int64(n) - part.start
		length := int(min(int64(len(p)-n), part.size-skipped))
		if err := s.read(part, p[n:n+length], skipped); err != nil {
			return n, err
		}
		n += length
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// read fills p from a section. It opens a link only for this time, because a bundle can have
// thousands.
func (s *spool) read(part section, p []byte, offset int64) error {
	if part.link == "" {
		_, err := s.file.ReadAt(p, part.fileOffset+offset)
		return err
	}
	file, err := os.OpenFile(part.link, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, readErr := file.ReadAt(p, offset)
	now, err := stampOfOpen(int(file.Fd()))
	if err == nil && !now.sameContent(part.stamp) {
		return fmt.Errorf("%s has changed after the end of its task", part.link)
	}
	return cmp.Or(err, readErr)
}

// remove frees the space of the spool.
func (s *spool) remove() {
	_ = s.file.Close() // nobody needs its content
	for _, part := range s.parts {
		if part.link != "" {
			_ = os.Remove(part.link) // otherwise the next Open removes it
		}
	}
}

// spoolBundle puts the bundle into a spool, which the report keeps.
func (c *collector) spoolBundle(report *attempts.Report) error {
	size := c.index.Size()
	lane := attempts.LaneOf(size)
	space := c.dir.spoolSpace[lane]
	// Each bundle counts with a minimum, which limits the open files.
	weight := max(min(size, spoolBytes[lane]), spoolBytes[lane]/int64(openfiles.Bundles*c.dir.cfg.Slots))
	if err := space.Acquire(c.ctx, weight); err != nil {
		return err
	}
	file, err := os.OpenFile(c.dir.newPath(), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		space.Release(weight)
		return err
	}
	s := &spool{file: file}
	c.dir.spools.Add(1)
	free := func() {
		s.remove()
		c.dir.spools.Add(-1)
		space.Release(weight)
	}
	// The file loses its name at once, so it disappears when it is closed.
	if err := cmp.Or(os.Remove(file.Name()), c.writeSpool(s)); err != nil {
		free()
		return err
	}
	previous := report.Release
	report.Files = io.NewSectionReader(s, 0, size)
	report.Release = func() {
		if previous != nil {
			previous()
		}
		go free() // the agent holds its lock, and freeing a large file takes a while
	}
	return nil
}

// writeSpool is like write for a spool.
func (c *collector) writeSpool(s *spool) error {
	root, err := c.openRoot()
	if err != nil {
		return err
	}
	defer root.Close()
	if err := c.index.WriteHead(s); err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(s, int(min(c.index.Size(), bufferBytes)))
	for _, o := range c.outputs {
		if o.Kind == bundle.Folder {
			continue
		}
		if c.callEnded && o.Size >= minLinkedBytes {
			if err := buffered.Flush(); err != nil {
				return err
			}
			if s.link(c.path+"/"+o.Name, c.dir.newPath(), o.stamp) {
				continue
			}
		}
		if err := c.copyFile(root, o, buffered); err != nil {
			return err
		}
	}
	return buffered.Flush()
}
