package command

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/worker/internal/outcome"
)

func TestSpoolKeepsAllBytes(t *testing.T) {
	dir := t.TempDir()
	want := make([]byte, 3*outcome.LargeResponse+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	for _, s := range []*spool{{dir: dir}, {dir: filepath.Join(dir, "missing")}} {
		for rest := want; len(rest) > 0; rest = rest[min(len(rest), 30_000):] {
			s.add(rest[:min(len(rest), 30_000)])
		}
		if s.dir == dir && len(s.buffered) >= outcome.LargeResponse {
			t.Errorf("%d bytes are in memory", len(s.buffered))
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
