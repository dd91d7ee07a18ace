package folder

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	for _, s := range []unix.Statfs_t{{Bsize: 1 << 20, Frsize: 4096}, {Bsize: 4096}} {
		if got := blockBytes(&s); got != 4096 {
			t.Errorf("Bsize %d, Frsize %d: a block has %d bytes, want 4096", s.Bsize, s.Frsize, got)
		}
	}
}
