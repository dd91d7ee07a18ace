package transfer

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/chunk"
)

// slowFarm takes 4 seconds for each chunk, and removes unused chunks as a real farm does.
type slowFarm struct {
	api.PartsClient
	link chan struct{} // has a token while a message travels

	mu       sync.Mutex
	until    map[chunk.Hash]time.Time
	received int
}

const lease = 10 * time.Minute

func (f *slowFarm) Offer(_ context.Context, q *api.OfferParts, _ ...grpc.CallOption) (*api.PartsNeeded, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	hashes, err := chunk.ParseHashes(q.Hashes)
	r := &api.PartsNeeded{}
	for _, h := range hashes {
		if left := time.Until(f.until[h]); left <= 0 {
			r.Hashes = append(r.Hashes, h[:]...)
		} else if left < lease/2 {
			f.until[h] = time.Now().Add(lease)
		}
	}
	return r, err
}

func (f *slowFarm) Put(_ context.Context, q *api.PutParts, _ ...grpc.CallOption) (*api.PartsKept, error) {
	f.link <- struct{}{}
	<-time.After(time.Duration(len(q.Parts)) * 4 * time.Second) // in the time of synctest
	<-f.link
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range q.Parts {
		f.until[chunk.HashOf(b)] = time.Now().Add(lease)
		f.received++
	}
	return &api.PartsKept{}, nil
}

func TestSlowUploadsKeepTheirFirstChunks(t *testing.T) {
	value := random(48 << 20)
	_, chunks := chunk.Split(value)
	before, kept := chunk.Split([]byte("sent before"))
	for name, upload := range map[string]func(*Uploader) error{
		"many batches": func(u *Uploader) error {
			u.Keep(EncodeManifest(&before))
			_, err := u.Add(bytes.NewReader(value))
			return err
		},
		"one batch": func(u *Uploader) error { return u.AddChunks(append(kept, chunks...)...) },
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			f := &slowFarm{link: make(chan struct{}, 1), until: map[chunk.Hash]time.Time{kept[0].Hash: begun.Add(lease)}}
			u := NewUploader(t.Context(), func(ctx context.Context, c []chunk.Chunk) error { return Upload(ctx, f, "", c) })
			if err := upload(u); err != nil || u.Flush() != nil || time.Since(begun) <= lease {
				t.Fatalf("%s: the upload has ended after %v: %v", name, time.Since(begun), err)
			}
			for h, until := range f.until {
				if time.Until(until) <= 0 {
					t.Fatalf("%s: chunk %x has expired", name, h[:6])
				}
			}
			if f.received != len(chunks) {
				t.Errorf("%s: the farm has received %d chunks, want %d", name, f.received, len(chunks))
			}
		})
	}
}
