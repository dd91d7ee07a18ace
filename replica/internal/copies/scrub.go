package copies

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"farm/internal/chunk"
	"farm/replica/internal/background"
)

// A node reads all its files in the background, to find damage while other copies are intact. A
// damaged file is seldom the only one, so the node also begins when it finds one.
const (
	firstScrub    = time.Hour // after its start
	scrubEvery    = 24 * time.Hour
	scrubRoundGap = time.Hour // least time between two rounds
	scrubRate     = 8 << 20   // bytes in a second
)

// scrub reads all files from time to time, until ctx ends.
func (k *Keeper) scrub(ctx context.Context) {
	read := func(hashes []chunk.Hash) error {
		for _, h := range hashes {
			b, err := k.dir.Read(h)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				k.inventory.hint(true, h)
			}
			// A small file counts as chunk.MinBytes.
			if !background.Sleep(ctx, time.Duration(max(len(b), chunk.MinBytes))*time.Second/scrubRate) {
				return ctx.Err()
			}
		}
		return nil
	}
	for wait := firstScrub; ; wait = scrubEvery - scrubRoundGap {
		select {
		case <-ctx.Done():
			return
		case <-k.damageFound:
		case <-time.After(wait):
		}
		_ = k.dir.List(read) // the inventory reports a folder that it cannot list
		background.Sleep(ctx, scrubRoundGap)
	}
}
