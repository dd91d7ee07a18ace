package copies

import (
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/replica/internal/background"
)

func TestScrubFindsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &Keeper{dir: chunkdir.In(t.TempDir()), damageFound: make(chan struct{}, 1),
			inventory: inventory{wake: make(chan struct{}, 1), hints: map[chunk.Hash]bool{}}}
		sound, damaged := []byte("sound"), chunk.HashOf([]byte("damaged"))
		if err := k.dir.Write([]chunk.Chunk{{Hash: chunk.HashOf(sound), Bytes: sound}}); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(k.dir.Path(damaged), []byte("dameged"), 0o600); err != nil {
			t.Fatal(err)
		}
		go k.scrub(t.Context())
		for _, step := range []struct {
			what         string
			signal, want bool
			wait         time.Duration
		}{
			{what: "soon after the start", wait: 59 * time.Minute},
			{what: "an hour after the start", wait: 2 * time.Minute, want: true},
			{what: "during the day", wait: 23 * time.Hour},
			{what: "after a day", wait: time.Hour, want: true},
			{what: "after damage during the rest", signal: true, wait: 30 * time.Minute},
			{what: "after that rest", wait: time.Hour, want: true},
			{what: "without new damage", wait: 2 * time.Hour},
			{what: "after new damage", signal: true, wait: time.Minute, want: true},
		} {
			if step.signal {
				background.Signal(k.damageFound)
			}
			time.Sleep(step.wait)
			want := map[chunk.Hash]bool{}
			if step.want {
				want[damaged] = true
			}
			if suspects, _ := k.inventory.takeHints(); !maps.Equal(suspects, want) {
				t.Errorf("%s, the suspects are %v, want %v", step.what, suspects, want)
			}
		}
	})
}
