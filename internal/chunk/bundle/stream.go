package bundle

import (
	"io"
	"os"
)

// Stream passes the bundles of many inputs to a function, with the names that they have in an
// OutDir.
type Stream struct {
	each      func(e Entry, content io.Reader) error
	places    places
	delivered Delivery
}

// NewStream returns a stream that calls each for every file and empty folder.
func NewStream(each func(e Entry, content io.Reader) error) *Stream {
	return &Stream{each: each, places: places{}}
}

// Write passes on the entries of a bundle.
func (s *Stream) Write(origin Origin, r *Reader) error {
	return r.Each(func(e Entry, content io.Reader) error {
		_, sameName, isTaken := s.places.owner(e)
		switch {
		// The entry goes below FailedFolder or ConflictFolder whatever its content is, so it needs
		// no sum.
		case origin.Failed || (isTaken && !sameName):
			return s.pass(s.places.place(origin, e, 0, &s.delivered), e, content)
		case isTaken:
			return s.passIfDifferent(origin, e, content)
		}
		// The name is free. Hash the content on its way, to compare it with later files.
		hash := newSum()
		content = io.TeeReader(content, hash)
		if err := s.pass(e.Name, e, content); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, content) // s.each need not read all of it
		s.places.claim(origin, e, contentSum(hash.Sum64()))
		return err
	})
}

// passIfDifferent handles a file whose name belongs to another file. The content waits in a
// temporary file until its hash is known.
func (s *Stream) passIfDifferent(origin Origin, e Entry, content io.Reader) error {
	spool, err := os.CreateTemp("", "farm-file-")
	if err != nil {
		return err
	}
	defer os.Remove(spool.Name())
	defer spool.Close()
	hash := newSum()
	if _, err := io.Copy(io.MultiWriter(spool, hash), content); err != nil {
		return err
	}
	name := s.places.place(origin, e, contentSum(hash.Sum64()), &s.delivered)
	if name == "" { // the stream has passed on an equal file
		return nil
	}
	return s.pass(name, e, io.NewSectionReader(spool, 0, e.Size))
}

func (s *Stream) pass(name string, e Entry, content io.Reader) error {
	e.Name = name
	s.delivered.count(e)
	return s.each(e, content)
}

// Flush returns what the stream has passed on since the last call.
func (s *Stream) Flush() (Delivery, error) {
	d := s.delivered
	s.delivered = Delivery{}
	return d, nil
}

// Close does nothing, because a stream holds no file.
func (s *Stream) Close() error { return nil }
