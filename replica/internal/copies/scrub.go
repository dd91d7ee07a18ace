package copies

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"farm/internal/chunk"
	"farm/replica/internal/background"
)

// In a scrub, a node slowly reads all its files, to find damage while other copies are intact. A
// damaged file is seldom the only one, so a scrub also begins when the node finds a damaged file.
const (
	firstScrub    = time.Hour // after the start of the node
	scrubEvery    = 24 * time.Hour
	scrubRoundGap = time.Hour // least time between two scrubs
	scrubRate     = 8 << 20   // bytes in a second
)

// scrub reads all files from time to time, until ctx ends.
func (k *Keeper) scrub(ctx context.Context) {
	wait := firstScrub
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.damageFound:
		case <-time.After(wait):
		}
		// Ignore the error, because the inventory reports a folder that cannot be listed.
		_ = k.dir.List(func(hashes []chunk.Hash) error { return k.scrubFiles(ctx, hashes) })
		background.Sleep(ctx, scrubRoundGap) // not even new damage shortens this part of the wait
		wait = scrubEvery - scrubRoundGap
	}
}

// scrubFiles reads files at scrubRate, and passes the unreadable files to the inventory.
func (k *Keeper) scrubFiles(ctx context.Context, hashes []chunk.Hash) error {
	for _, h := range hashes {
		b, err := k.dir.Read(h)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			k.inventory.hintDamage(h)
		}
		cost := max(len(b), chunk.MinBytes) // a small file costs the disk more than its bytes
		if !background.Sleep(ctx, time.Duration(cost)*time.Second/scrubRate) {
			return ctx.Err()
		}
	}
	return nil
}
