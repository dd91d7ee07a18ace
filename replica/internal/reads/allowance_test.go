package reads

import (
	"fmt"
	"testing"
)

// fill adds reads of a size until one is refused, and returns their number. With an empty object,
// each read has another one.
func (a *allowance) fill(o owners, bytes int) (reads int) {
	for ; ; reads++ {
		next := o
		if o.object == "" {
			next.object = fmt.Sprint(o.deployment, reads)
		}
		if !a.admits(next) {
			return reads
		}
		a.replace(next, usage{}, usage{reads: 1, bytes: bytes})
	}
}

func TestBusyOwnersLeaveReadsToOthers(t *testing.T) {
	type step struct {
		owners
		want int
	}
	for name, c := range map[string]struct {
		bytes int
		steps []step
	}{
		"one object": {1, []step{
			{owners{"t", "acct-*", "acct-7"}, 2048}, {owners{"t", "acct-*", "acct-8"}, 256}, {owners{"t", "cart-*", "cart-1"}, 384},
		}},
		"many objects": {1, []step{{owners{"t", "acct-*", ""}, 2560}, {owners{"t", "cart-*", "cart-1"}, 256}}},
		"two tokens": {1, []step{
			{owners{"t", "acct-*", "acct-7"}, 2048}, {owners{"u", "acct-*", "acct-7"}, 2048}, {owners{"v", "acct-*", "acct-8"}, 512},
		}},
		"large reads": {1 << 20, []step{{owners{"t", "acct-*", "acct-7"}, 64}, {owners{"t", "acct-*", "acct-8"}, 8}}},
	} {
		a := newAllowance()
		for _, s := range c.steps {
			if got := a.fill(s.owners, c.bytes); got != s.want {
				t.Errorf("%s: %v gets %d reads, want %d", name, s.owners, got, s.want)
			}
		}
	}
}

func TestEndedReadsLeaveNoOwners(t *testing.T) {
	a, o := newAllowance(), owners{"t", "acct-*", "acct-7"}
	admitted, sent := usage{reads: 1, bytes: 5}, usage{reads: 1, bytes: 50}
	a.replace(o, usage{}, admitted)
	a.replace(o, admitted, sent)
	a.replace(o, sent, usage{})
	if a.total != (usage{}) || len(a.byToken)+len(a.byDeployment)+len(a.byObject) > 0 {
		t.Errorf("%+v is left", a)
	}
}
