package transfer

import (
	"slices"
	"testing"

	"farm/internal/chunk"
)

func TestMessagesKeepTheirLimits(t *testing.T) {
	for _, c := range []struct {
		size, count int
		want        []int
	}{
		{size: 1, count: 0},
		{size: 1, count: 130, want: []int{64, 64, 2}},
		{size: 512 << 10, count: 9, want: []int{4, 4, 1}},
		{size: 1300 << 10, count: 5, want: []int{4, 1}},
		{size: 2 << 20, count: 7, want: []int{3, 3, 1}},
	} {
		var got []int
		for _, message := range Messages(slices.Repeat([]chunk.Chunk{{Bytes: make([]byte, c.size)}}, c.count)) {
			got = append(got, len(message))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%d chunks of %d bytes: the messages have %v, want %v", c.count, c.size, got, c.want)
		}
	}
}
