package lineedit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"farm/internal/base/disk"
)

const (
	// maxHistory is the maximum number of lines in the history.
	maxHistory = 1000
	// maxHistoryFile is the maximum number of bytes read from a history file. The beginning
	// of a longer file is ignored.
	maxHistoryFile = 512 << 10
	// maxHistoryLine is the maximum length of a line in the history, in bytes.
	maxHistoryLine = 4096
)

// History contains the previous input lines, the newest last. It stores them in a file that
// only the owner can read. Several prompts can append to the same file. Each prompt sees
// only the lines that were there when it started. History implements term.History.
type History struct {
	path  string // empty if the history is not stored
	lines []string
	err   error // the first error while storing a line
}

// OpenHistory reads a history file, which need not exist. With an empty path, the history
// is not stored. The returned history is usable even if there is an error.
func OpenHistory(path string) (*History, error) {
	h := &History{path: path}
	if path == "" {
		return h, nil
	}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return h, nil
	}
	if err != nil {
		h.path = ""
		return h, fmt.Errorf("history: %w", err)
	}
	defer f.Close()
	if err := h.load(f); err != nil {
		h.path = ""
		return h, fmt.Errorf("history: %w", err)
	}
	return h, nil
}

// load reads the newest lines of the file. Prompts only append to the file, so load also shortens a
// file that has grown far beyond the history.
func (h *History) load(f *os.File) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	offset := max(0, size-maxHistoryFile)
	b, err := io.ReadAll(io.NewSectionReader(f, offset, maxHistoryFile))
	if err != nil {
		return err
	}
	if offset > 0 { // the first line is incomplete
		_, b, _ = bytes.Cut(b, []byte("\n"))
	}
	for line := range strings.Lines(string(b)) {
		line = strings.TrimRight(line, "\n")
		if line != "" && len(line) <= maxHistoryLine {
			h.lines = append(h.lines, line)
		}
	}
	isOversized := offset > 0 || len(h.lines) > 2*maxHistory
	h.trim()
	if isOversized {
		return h.rewrite()
	}
	return nil
}

func (h *History) trim() {
	h.lines = h.lines[max(0, len(h.lines)-maxHistory):]
}

// rewrite replaces the file by the current lines.
func (h *History) rewrite() error {
	return disk.ReplaceFile(h.path, []byte(strings.Join(h.lines, "\n")+"\n"))
}

// Add adds a line, unless it is blank, too long, has a line break, or equals the previous line.
func (h *History) Add(line string) {
	line = strings.TrimRight(line, " \t")
	if line == "" || len(line) > maxHistoryLine || strings.ContainsAny(line, "\r\n") {
		return
	}
	if n := len(h.lines); n > 0 && h.lines[n-1] == line {
		return
	}
	h.lines = append(h.lines, line)
	h.trim()
	if h.path != "" && h.err == nil {
		h.err = h.appendToFile(line)
	}
}

// appendToFile adds a line to the file with a single write, so that lines of several
// prompts do not mix.
func (h *History) appendToFile(line string) error {
	if err := os.MkdirAll(filepath.Dir(h.path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(h.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Chmod(0o600), f.Close())
}

// Err returns the error that prevents storing lines, or nil.
func (h *History) Err() error {
	if h.err != nil {
		return fmt.Errorf("history: %w", h.err)
	}
	return nil
}

// Len returns the number of lines.
func (h *History) Len() int { return len(h.lines) }

// At returns the line with index i, counted from the newest line.
func (h *History) At(i int) string { return h.lines[len(h.lines)-1-i] }
