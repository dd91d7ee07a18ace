package command

import (
	"os"

	"farm/internal/worker/internal/outcome"
)

// spool collects standard output. It moves large output into a file, so that the memory of a worker
// does not grow with the number of its commands.
type spool struct {
	dir    string   // for the file
	file   *os.File // has no name; nil until it is needed
	stored int64    // bytes in the file
	rest   []byte   // the bytes after those
	failed bool     // the file takes no more, so the rest stays in memory
}

func (s *spool) size() int64 { return s.stored + int64(len(s.rest)) }

func (s *spool) add(data []byte) {
	s.rest = append(s.rest, data...)
	if len(s.rest) >= outcome.LargeResponse && !s.failed {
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
	b, err := outcome.Allocate(int(s.size()))
	if err != nil {
		return nil, err
	}
	_, err = s.file.ReadAt(b[:s.stored], 0)
	return append(b[:s.stored], s.rest...), err
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // nobody needs the content
	}
}
