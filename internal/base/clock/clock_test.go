package clock

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestFollow(t *testing.T) {
	path = filepath.Join(t.TempDir(), "offsets")
	t.Cleanup(func() {
		path = ""
		lastRead.Store(nil)
	})
	measure := func() offsets {
		return offsets{
			wall:    time.Duration(Now() - time.Now().UnixNano()).Round(time.Minute),
			elapsed: time.Duration(Elapsed() - elapsed()).Round(time.Minute),
		}
	}
	if got := measure(); got != (offsets{}) {
		t.Errorf("without a file, the clocks are off by %+v", got)
	}
	for _, step := range []struct {
		text string
		want offsets
	}{
		{"1h\n", offsets{wall: time.Hour}},
		{"nonsense", offsets{wall: time.Hour}},
		{"-48h", offsets{wall: -48 * time.Hour}},
		{"0s", offsets{}},
		{"3h 2h\n", offsets{wall: 3 * time.Hour, elapsed: 2 * time.Hour}},
		{"5h 4", offsets{wall: 3 * time.Hour, elapsed: 2 * time.Hour}},
		{"", offsets{wall: 3 * time.Hour, elapsed: 2 * time.Hour}},
	} {
		if err := os.WriteFile(path, []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := measure(); got != step.want {
			t.Errorf("after %q the clocks are off by %+v, want %+v", step.text, got, step.want)
		}
	}
}
