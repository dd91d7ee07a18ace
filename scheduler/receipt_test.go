package scheduler

import (
	"strconv"
	"strings"
	"testing"
)

func TestReceipts(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{Level: Receipts - 1})
	s.refused(&KeepReceipt{"first", "a"}, Invalid, "feature level 5")
	s.do(&RaiseLevel{Level: Receipts})
	s.refused(&KeepReceipt{"first", strings.Repeat("a", MaxReceiptBytes+1)}, Invalid, "1 to 128 bytes")
	s.do(&KeepReceipt{"first", "a"})
	s.reload()
	s.refused(&KeepReceipt{"first", "b"}, Duplicate, "")
	for i := range MaxReceipts - 1 {
		s.do(&KeepReceipt{strconv.Itoa(i), "c"})
	}
	if own, foreign := s.state.Receipt("", "first"), s.state.Receipt("other", "first"); own != "a" || foreign != "" {
		t.Errorf("the note is %q, and another token gets %q", own, foreign)
	}
	records := len(s.state.settled())
	s.do(&KeepReceipt{"last", "d"})
	if s.state.Receipt("", "first") != "" || s.state.Receipt("", "0") != "c" || len(s.state.settled()) != records {
		t.Error("a further receipt must displace exactly the oldest")
	}
}
