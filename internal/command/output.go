package command

import (
	"bytes"
	"os"
	"strings"
	"unicode/utf8"

	"farm/internal/outcome"
)

// spool collects standard output. It moves large output into a file, so that the memory of a worker does
// not grow with the number of its commands.
type spool struct {
	dir    string   // for the file
	file   *os.File // has no name; nil until it is needed
	stored int64    // bytes in the file
	rest   []byte   // the bytes after those
	failed bool     // the file takes no more, so the rest stays in memory
}

func (s *spool) size() int64 { return s.stored + int64(len(s.rest)) }

func (s *spool) add(data []byte) {
	if s.rest = append(s.rest, data...); len(s.rest) >= outcome.LargeResponse && !s.failed {
		s.failed = s.store() != nil
	}
}

func (s *spool) store() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.dir, ".output"); err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // otherwise it goes with its folder
	}
	if _, err = s.file.WriteAt(s.rest, s.stored); err == nil {
		s.stored, s.rest = s.size(), s.rest[:0]
	}
	return err
}

// bytes returns all the output.
func (s *spool) bytes() ([]byte, error) {
	if s.stored == 0 {
		return s.rest, nil
	}
	b := make([]byte, s.stored, s.size())
	_, err := s.file.ReadAt(b, 0)
	return append(b, s.rest...), err
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // nobody needs the content
	}
}

// Limits of the end of standard error in the message of a failure.
const (
	tailBytes = 4 << 10
	tailLines = 20
)

// tail has the last bytes of standard error.
type tail struct {
	last []byte
	cut  bool
}

func (t *tail) add(data []byte) {
	t.last = append(t.last, data...)
	if extra := len(t.last) - tailBytes; extra > 0 {
		t.last, t.cut = t.last[:copy(t.last, t.last[extra:])], true
	}
}

// text returns the last lines as a part of a message, or "" if there are none.
func (t *tail) text() string {
	last, cut := bytes.TrimRight(t.last, " \t\r\n"), t.cut
	for cut && len(last) > 0 && !utf8.RuneStart(last[0]) {
		last = last[1:]
	}
	if len(last) == 0 {
		return ""
	}
	lines := strings.Split(strings.ToValidUTF8(string(last), string(utf8.RuneError)), "\n")
	if len(lines) > tailLines {
		lines, cut = lines[len(lines)-tailLines:], true
	}
	for i, line := range lines { // a progress bar rewrites its line
		line = strings.TrimRight(line, "\r")
		lines[i] = line[strings.LastIndexByte(line, '\r')+1:]
	}
	title := "; standard error:"
	if cut {
		title = "; the end of standard error:"
	}
	return title + "\n    " + strings.Join(lines, "\n    ")
}
