package lineedit

import (
	"bytes"
	"io"
)

const (
	ctrlC = 3
	// lineEnders are the keys that can end a line: Ctrl-C, Ctrl-D and Enter.
	lineEnders = "\x03\x04\r\n"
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

// keyAliases maps escape sequences to the ones that package term supports: variants of Home,
// End and the arrow keys. Ctrl with an arrow key counts as Alt with that key.
var keyAliases = []struct{ from, to string }{
	{"\x1bOH", "\x1b[H"},       // Home
	{"\x1bOF", "\x1b[F"},       // End
	{"\x1b[1~", "\x1b[H"},      // Home
	{"\x1b[4~", "\x1b[F"},      // End
	{"\x1b[1;5C", "\x1b[1;3C"}, // Ctrl-Right
	{"\x1b[1;5D", "\x1b[1;3D"}, // Ctrl-Left
	{"\x1bOA", "\x1b[A"},       // Up
	{"\x1bOB", "\x1b[B"},       // Down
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
		for _, alias := range keyAliases {
			k.unread = bytes.ReplaceAll(k.unread, []byte(alias.from), []byte(alias.to))
		}
	}
	n := min(len(k.unread), len(b))
	if i := bytes.IndexAny(k.unread[:n], lineEnders); i >= 0 {
		n = i + 1
		if n < len(k.unread) && n < len(b) && k.unread[i] == '\r' && k.unread[n] == '\n' {
			n++ // \r\n is one line end
		}
	}
	copy(b, k.unread[:n])
	k.last = b[n-1]
	k.unread = k.unread[n:]
	return n, nil
}
