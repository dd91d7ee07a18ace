package subprocess

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// Limits of the end of standard error in the message of a failure.
const (
	tailBytes = 4 << 10
	tailLines = 20
)

// Tail has the last bytes of standard error.
type Tail struct {
	last      []byte
	truncated bool
}

// Add takes the next bytes.
func (t *Tail) Add(data []byte) {
	t.last = append(t.last, data...)
	if extra := len(t.last) - tailBytes; extra > 0 {
		t.last = t.last[:copy(t.last, t.last[extra:])]
		t.truncated = true
	}
}

// Text returns the last lines as a part of a message, or "" if there are none.
func (t *Tail) Text() string {
	last, cut := bytes.TrimRight(t.last, " \t\r\n"), t.truncated
	for cut && len(last) > 0 && !utf8.RuneStart(last[0]) { // the cut can have split a character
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
