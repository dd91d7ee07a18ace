package lineedit

import (
	"bytes"
	"io"
)

const (
	ctrlC = 3
	ctrlD = 4
)

// keyReader passes input to package term in small pieces. Package term reports Ctrl-C and
// Ctrl-D with the same error, and it buffers input after the end of a line. So keyReader
// returns input only up to the next key that can end a line. It remembers that key and
// keeps the rest.
type keyReader struct {
	in     io.Reader
	unread []byte // input that was not returned yet
	last   byte   // the last byte that was returned
	buf    [256]byte
}

// otherKeys maps escape sequences to the ones that package term supports: variants of Home,
// End and the arrow keys. Ctrl with an arrow key counts as Alt with that key.
var otherKeys = [][2][]byte{
	{[]byte("\x1bOH"), []byte("\x1b[H")}, {[]byte("\x1bOF"), []byte("\x1b[F")},
	{[]byte("\x1b[1~"), []byte("\x1b[H")}, {[]byte("\x1b[4~"), []byte("\x1b[F")},
	{[]byte("\x1b[1;5C"), []byte("\x1b[1;3C")}, {[]byte("\x1b[1;5D"), []byte("\x1b[1;3D")},
	{[]byte("\x1bOA"), []byte("\x1b[A")}, {[]byte("\x1bOB"), []byte("\x1b[B")},
}

// Read returns input up to the next key that can end a line.
func (k *keyReader) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if len(k.unread) == 0 {
		n, err := k.in.Read(k.buf[:])
		if n == 0 {
			return 0, err
		}
		k.unread = k.buf[:n]
		for _, o := range otherKeys {
			k.unread = bytes.ReplaceAll(k.unread, o[0], o[1])
		}
	}
	n := min(len(k.unread), len(b))
	if i := bytes.IndexAny(k.unread[:n], "\x03\x04\r\n"); i >= 0 {
		n = i + 1
		if n < len(k.unread) && n < len(b) && k.unread[i] == '\r' && k.unread[n] == '\n' {
			n++ // \r\n is one line end
		}
	}
	copy(b, k.unread[:n])
	k.last, k.unread = b[n-1], k.unread[n:]
	return n, nil
}
