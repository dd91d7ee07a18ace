package resources

import "testing"

func TestRoomCountsTheAttemptsThatFit(t *testing.T) {
	const slots = 8
	gpus := func(n uint32) map[string]uint32 { return map[string]uint32{"gpu": n} }
	offer := Amounts{CPUs: 8, Memory: 16 * GiB, Counted: gpus(3)}
	requirements := []Amounts{{}, {CPUs: 3}, {Memory: 5 * GiB}, {Counted: gpus(1)}, {CPUs: 1, Counted: gpus(4)}}
	for _, booked := range requirements {
		for _, asked := range requirements {
			var empty Sum
			sum, want := empty.Plus(booked, 2), 0
			for filled := sum; want < slots && filled.Fits(offer, slots, asked); filled = filled.Plus(asked, 1) {
				want++
			}
			part := empty.Plus(asked, 3)
			all := sum.Plus(asked, 3)
			if rest := all.Minus(&part); sum.Room(offer, slots, asked) != want || rest.Room(offer, slots, asked) != want {
				t.Errorf("beside two of %+v, the room for %+v is not %d", booked, asked, want)
			}
		}
	}
}
