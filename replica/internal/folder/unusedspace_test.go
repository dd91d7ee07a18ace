package folder

import "testing"

func TestSpaceThatIsFilledAgainDoesNotLast(t *testing.T) {
	var u unusedSpace
	checks := []uint64{64, 40, 8, 64, 30, 2, 64, 64, 60, 70, 70}
	for i, free := range checks {
		if got := u.recordAndCheckLasting(free << 20); free >= 60 && got != (i == len(checks)-1) {
			t.Errorf("check %d: %v", i, got)
		}
	}
}
