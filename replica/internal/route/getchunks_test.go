package route

import (
	"errors"
	"testing"

	"farm/api"
)

// The leader of an earlier release reports a chunk as missing until a barrier has made it apply its log.
func TestMissingChunksNeedABarrier(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string // the chunk before and after the barrier
		barrier       error
		want          string
		code          api.Code
		barriers      int
	}{
		"present":   {before: "chunk", want: "chunk"},
		"late":      {after: "chunk", want: "chunk", barriers: 1},
		"missing":   {barriers: 1},
		"no leader": {barrier: errors.New("not the leader"), code: api.Code_UNAVAILABLE, barriers: 1},
	} {
		chunk, barriers := c.before, 0
		get := func() (*api.PartsFound, error) { return &api.PartsFound{Parts: [][]byte{[]byte(chunk)}}, nil }
		found, err := confirmMissing(get, func() error {
			chunk = c.after
			barriers++
			return c.barrier
		})
		if err != nil || found.Error.GetCode() != c.code || barriers != c.barriers || found.Error == nil && string(found.Parts[0]) != c.want {
			t.Errorf("%s: %v, %v after %d barriers", name, found, err, barriers)
		}
	}
}
