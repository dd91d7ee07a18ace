package command

import (
	"os"

	"farm/internal/worker/internal/outcome"
)

// spool collects standard output. It moves large output into a file, so that the memory of a worker
// does not grow with the number of its commands.
type spool struct {
	dir      string   // for the file
	file     *os.File // has no name; nil until it is needed
	stored   int64    // bytes in the file
	buffered []byte   // the bytes that follow those in the file
	failed   bool     // a write has failed, so all further output stays in memory
}

func (s *spool) size() int64 { return s.stored + int64(len(s.buffered)) }

func (s *spool) add(data []byte) {
	s.buffered = append(s.buffered, data...)
	if len(s.buffered) >= outcome.LargeResponse && !s.failed {
		s.failed = s.flush() != nil
	}
}

func (s *spool) flush() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.dir, ".output"); err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // if this fails, the file is removed with its folder
	}
	if _, err = s.file.WriteAt(s.buffered, s.stored); err == nil {
		s.stored += int64(len(s.buffered))
		s.buffered = s.buffered[:0]
	}
	return err
}

// bytes returns all the output.
func (s *spool) bytes() ([]byte, error) {
	if s.stored == 0 {
		return s.buffered, nil
	}
	b, err := outcome.Allocate(int(s.size()))
	if err != nil {
		return nil, err
	}
	_, err = s.file.ReadAt(b[:s.stored], 0)
	return append(b[:s.stored], s.buffered...), err
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // nobody needs the content
	}
}
