package cmdline

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestForEachInOrderWaitsForEarlierNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"slowest", "slow", "x"}
		ended := make(chan string, len(names))
		err := ForEachInOrder(t.Context(), nil, names, func(_ context.Context, name string) (func() error, error) {
			time.Sleep(time.Duration(len(name)) * time.Second)
			ended <- name
			return nil, nil
		})
		if got := []string{<-ended, <-ended, <-ended}; err != nil || !slices.Equal(got, names) {
			t.Errorf("the work ended in the order %q, with the error %v", got, err)
		}
	})
}
