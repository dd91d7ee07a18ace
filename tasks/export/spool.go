package export

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"

	"farm/internal/tables/records"
	"farm/tasks"
)

// spool keeps the stored values of a scan in a temporary file. The types of the columns are known
// only after the last namespace, and the farm can release its snapshot before the slow work on the
// rows begins.
//
// The file has the name of each namespace, and then the root and the unit of each variable. A unit
// is the encoded value, and the root is the index of the variable in it. Roots and lengths are
// varints.
type spool struct {
	file       *os.File
	out        *bufio.Writer // repeats its first error, so only the last write needs a check
	namespaces int
}

func newSpool() (*spool, error) {
	file, err := temporaryFile()
	return &spool{file: file, out: bufio.NewWriterSize(file, records.BufferBytes)}, err
}

// reset forgets all namespaces.
func (s *spool) reset() error {
	s.out.Reset(s.file)
	s.namespaces = 0
	_, err := s.file.Seek(0, io.SeekStart)
	return err
}

// add appends a namespace. A missing variable has an empty unit.
func (s *spool) add(row *tasks.Row) error {
	s.namespaces++
	s.addNumber(len(row.Namespace))
	_, err := s.out.WriteString(row.Namespace)
	for _, value := range row.Values {
		s.addNumber(value.Root)
		s.addNumber(len(value.Unit))
		_, err = s.out.Write(value.Unit)
	}
	return err
}

func (s *spool) addNumber(n int) {
	_, _ = s.out.Write(binary.AppendUvarint(s.out.AvailableBuffer(), uint64(n)))
}

// each calls use with each namespace, whose values have only Unit and Root. They are valid until
// use returns.
func (s *spool) each(variables int, use func(*tasks.Row) error) error {
	if err := s.out.Flush(); err != nil {
		return err
	}
	_, err := s.file.Seek(0, io.SeekStart)
	in := bufio.NewReaderSize(s.file, records.BufferBytes)
	// Both functions add their errors to err, which is checked once for each namespace.
	readNumber := func() int {
		n, readErr := binary.ReadUvarint(in)
		err = errors.Join(err, readErr)
		return int(n)
	}
	readBytes := func(buffer []byte) []byte {
		n := readNumber()
		buffer = slices.Grow(buffer[:0], n)[:n]
		_, readErr := io.ReadFull(in, buffer)
		err = errors.Join(err, readErr)
		return buffer
	}
	row := &tasks.Row{Values: make([]tasks.StoredValue, variables)}
	for n := 0; n < s.namespaces && err == nil; n++ {
		row.Namespace = string(readBytes(nil))
		for i := range row.Values {
			value := &row.Values[i]
			value.Root = readNumber()
			value.Unit = readBytes(value.Unit)
		}
		if err == nil {
			err = use(row)
		}
	}
	return err
}
