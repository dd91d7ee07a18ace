package command

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/outcome"
)

func TestSpoolKeepsAllBytes(t *testing.T) {
	dir := t.TempDir()
	want := make([]byte, 3*outcome.LargeResponse+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	for _, s := range []*spool{{dir: dir}, {dir: filepath.Join(dir, "missing")}} {
		for rest := want; len(rest) > 0; rest = rest[min(len(rest), 30_000):] {
			s.add(rest[:min(len(rest), 30_000)])
		}
		if s.dir == dir && len(s.rest) >= outcome.LargeResponse {
			t.Errorf("%d bytes are in memory", len(s.rest))
		}
		if got, err := s.bytes(); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v", s.dir, len(got), err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("the command can see %v", left)
		}
		s.close()
	}
}

func TestTailOfStandardError(t *testing.T) {
	for written, want := range map[string]string{
		"\n":                                "",
		"a\r\n10%\r20%\r\n\xff\n":           "; standard error:\n    a\n    20%\n    \ufffd",
		strings.Repeat("x\n", 50) + "end\n": "; the end of standard error:" + strings.Repeat("\n    x", tailLines-1) + "\n    end",
		strings.Repeat("é", 9000) + "!":     "; the end of standard error:\n    " + strings.Repeat("é", tailBytes/2-1) + "!",
	} {
		var last tail
		last.add([]byte(written[:1]))
		last.add([]byte(written[1:]))
		if got := last.text(); got != want {
			t.Errorf("%.40q: %.80q", written, got)
		}
	}
}
