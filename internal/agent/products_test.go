package agent

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
)

func rangeOf(results ...string) *api.ProductRange {
	r := &api.ProductRange{Count: uint32(len(results)), Results: &api.Outcome{}}
	for _, j := range results {
		mapjob.Result{JSON: []byte(j)}.AddTo(r.Results)
	}
	return r
}

func page(number uint64, ranges ...*api.ProductRange) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Products{Products: &api.ProductReply{Number: number, Products: ranges}}}
}

func attemptWith(inputs int, feeds ...*api.Feed) *attempts.Attempt {
	return &attempts.Attempt{Key: attempts.Key{Task: "b.0", Number: 1}, Assign: &api.Assign{Job: "b", Feeds: feeds},
		Work: &api.Work{Inputs: make([][]byte, inputs), Divisible: true}}
}

// results reads the first feed of an attempt in another goroutine.
func (r *rig) results(a *attempts.Attempt) <-chan []string {
	done := make(chan []string, 1)
	go func() {
		var list []string
		err := r.EachProduct(r.t.Context(), a, 0, Wanted{Results: true}, func(p Product) error {
			list = append(list, string(p.JSON))
			return nil
		})
		if err != nil {
			list = append(list, err.Error())
		}
		done <- list
	}()
	return done
}

func (s *stream) awaitPageRequests(count int) *api.ProductRequest {
	s.t.Helper()
	return s.await("a request for a page", func(m *api.FromWorker) bool { return len(m.ProductRequests) == count }).ProductRequests[count-1]
}

func TestPagesSurviveTheLeaderAndAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		s := r.run(r.manual("x"))
		feed := &api.Feed{Job: "a", All: true, Shared: true, Count: 4, Products: []*api.ProductRange{rangeOf("0")}}
		first, second := r.results(attemptWith(1, feed)), r.results(attemptWith(1, feed))
		s.say(page(s.awaitPageRequests(1).Number, rangeOf("1"), rangeOf("2")))
		s.awaitPageRequests(2)
		s.broken <- io.ErrUnexpectedEOF
		s, _ = r.accept()
		s.say(welcome())
		q := s.awaitPageRequests(1)
		if q.First != 3 {
			t.Errorf("the new leader gets the request %v", q)
		}
		s.say(page(q.Number, rangeOf("3")), page(q.Number, rangeOf("3")))
		for _, done := range []<-chan []string{first, second, r.results(attemptWith(1, feed))} {
			if got := soon(t, done); !slices.Equal(got, []string{"0", "1", "2", "3"}) {
				t.Errorf("got %q", got)
			}
		}

		givenUp := r.results(attemptWith(1, &api.Feed{Job: "a", Count: 1}))
		s.say(page(s.awaitPageRequests(2).Number))
		s.say(page(s.awaitPageRequests(3).Number, rangeOf("0")))
		if got := soon(t, givenUp); !slices.Equal(got, []string{"0"}) {
			t.Errorf("an attempt that the leader has taken back got %q", got)
		}
	})
}

func TestLargeResultOfABatchIsFetchedOnce(t *testing.T) {
	results := [][]byte{[]byte("10"), []byte("11"), []byte("12")}
	manifest, chunks, err := transfer.CutOutcome(&api.Outcome{Results: results})
	if err != nil {
		t.Fatal(err)
	}
	var downloads atomic.Int32
	r := newRig(t, func(c *Config) {
		c.GetChunks = func(_ context.Context, _ []chunk.Hash, have func(chunk.Hash, []byte)) error {
			downloads.Add(1)
			have(chunks[0].Hash, chunks[0].Bytes)
			return nil
		}
	})
	read := func(i int) {
		part := &api.ProductRange{Count: 1, LargeResult: manifest, Index: uint32(i), Partial: true}
		if got := soon(t, r.results(attemptWith(1, &api.Feed{Count: 1, Products: []*api.ProductRange{part}}))); got[0] != string(results[i]) {
			t.Errorf("input %d got %q", i, got)
		}
	}
	for i := range results {
		read(i)
	}
	r.products.dropUnusedSince(time.Now().Add(time.Hour))
	read(0)
	if n := downloads.Load(); n != 2 {
		t.Errorf("%d downloads, want one before and one after the expiry", n)
	}
}

func TestProductCacheKeepsItsLimit(t *testing.T) {
	c := newProductCache()
	for key := range 5 {
		_, _ = cached(t.Context(), c, key, func() (int, int64, error) { return key, productCacheBytes / 2, nil })
	}
	if c.bytes != productCacheBytes || len(c.entries) != 2 {
		t.Errorf("the cache has %d bytes in %d entries", c.bytes, len(c.entries))
	}
}

func TestBatchOfLargeProductsYieldsOrFails(t *testing.T) {
	large := string(bytes.Repeat([]byte("1"), mapjob.MaxBatchBytes/2+1))
	a := attemptWith(3, &api.Feed{Count: 3, Products: []*api.ProductRange{rangeOf(large, large, large)}})
	r := newRig(t, nil)
	_, err := r.ReadArguments(t.Context(), a, Wanted{Results: true})
	if e, _ := errors.AsType[mapjob.InputError](err); e.GetKind() != mapjob.TooLarge {
		t.Errorf("a batch that cannot yield: %v", err)
	}
	a.Assign.MayYield, a.Work.Automatic = true, true
	if list, err := r.ReadArguments(t.Context(), a, Wanted{Results: true}); err != nil || len(list.Inputs) != 2 {
		t.Errorf("a batch that can yield: %v", err)
	}
}

func TestUnusableProducts(t *testing.T) {
	noJSON, discarded, private := &api.ProductRange{Count: 1, Results: &api.Outcome{}}, rangeOf("1"), rangeOf("2")
	mapjob.Result{Missing: "it contains itself"}.AddTo(noJSON.Results)
	discarded.Discarded, private.Files = "out.txt", &api.Manifest{Size: 1}
	a := attemptWith(3, &api.Feed{Count: 3, Products: []*api.ProductRange{noJSON, discarded, private}})
	for _, c := range []struct {
		want    Wanted
		folder  string
		refused []bool
	}{
		{Wanted{Results: true}, "", []bool{true, false, false}},
		{Wanted{Files: true}, "", []bool{false, true, false}},
		{Wanted{Files: true}, "folder:here", []bool{false, false, true}},
	} {
		a.Assign.Folder = c.folder
		list, err := newRig(t, nil).ReadArguments(t.Context(), a, c.want)
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range c.refused {
			if e := list.Refused[i]; (e.GetKind() == mapjob.Unusable) != want {
				t.Errorf("%+v: input %d has the error %v", c, i, e)
			}
		}
	}
}
