package deliver

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/job/read"
)

// The first result has a download of its own, later ones share theirs, and the last one does not
// wait.
func TestResultsShareDownloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &saver{unsaved: make(chan read.Result, maxUnsavedResults), sourceDone: make(chan struct{})}
		var ended time.Time
		go func() {
			for range 9 {
				time.Sleep(saveInterval * 3 / 10)
				s.unsaved <- read.Result{Created: &api.Manifest{Size: 1}}
			}
			ended = time.Now()
			close(s.unsaved)
			close(s.sourceDone)
		}()
		var sizes []int
		for first := range s.unsaved {
			sizes = append(sizes, len(s.nextBatch(first)))
		}
		if !slices.Equal(sizes, []int{1, 3, 3, 2}) || time.Since(ended) != 0 {
			t.Errorf("the downloads have %v results, and end %v after the last one", sizes, time.Since(ended))
		}
	})
}
