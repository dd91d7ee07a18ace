package workdir

import (
	"bufio"
	"cmp"
	"os"

	"farm/internal/chunk/bundle"
)

// stdinName is the name of a command's standard input in its temporary folder. The sandbox lets the
// command open /dev/stdin only because the file is there.
const stdinName = "/stdin"

// Stdin collects the standard input of a command in a file, before the command has a folder.
type Stdin struct {
	dir      *Dir
	file     *os.File // nil while the input is empty
	buffered *bufio.Writer
	moved    bool
}

// NewStdin returns an empty input. The caller must close it.
func (d *Dir) NewStdin() *Stdin { return &Stdin{dir: d} }

// Write implements io.Writer.
func (s *Stdin) Write(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	if s.file == nil {
		if s.file, err = s.dir.createFile(); err != nil {
			return 0, err
		}
		s.buffered = bufio.NewWriter(s.file)
	}
	return s.buffered.Write(p)
}

func (d *Dir) createFile() (*os.File, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	file, err := os.OpenFile(d.newPath(), flags, 0o600)
	if os.IsNotExist(err) && d.recreate() == nil { // somebody has cleaned up the disk
		return os.OpenFile(d.newPath(), flags, 0o600)
	}
	return file, err
}

// Flush must follow the last Write.
func (s *Stdin) Flush() error {
	if s.file == nil {
		return nil
	}
	return s.buffered.Flush()
}

// MoveTo moves the input into a prepared folder, and returns the file for the command, which stays
// open until Close. It returns nil if the input is empty or nil. The file does not count as written
// by the command.
func (s *Stdin) MoveTo(f *Folder) (_ *os.File, err error) {
	if s == nil || s.file == nil {
		return nil, nil
	}
	path := f.Temp() + stdinName
	if err := cmp.Or(s.file.Close(), os.Rename(s.file.Name(), path)); err != nil {
		return nil, err
	}
	s.moved = true
	if s.file, err = os.Open(path); err != nil {
		return nil, err
	}
	p := &placedFile{Entry: bundle.Entry{Name: stdinName}}
	p.stamp, err = stampOfOpen(int(s.file.Fd()))
	if f.input == nil {
		f.input = map[string]*placedFile{}
	}
	f.input[stdinName] = p // so Watch does not count it as written by the command
	return s.file, err
}

// Close makes the input empty again, and removes its file. After MoveTo, the file stays until its
// folder is removed.
func (s *Stdin) Close() {
	if s.file == nil {
		return
	}
	_ = s.file.Close() // nobody needs its content
	if !s.moved {
		_ = os.Remove(s.file.Name()) // after an error, the next Open of the Dir removes the file
	}
	s.file = nil
	s.moved = false
}
