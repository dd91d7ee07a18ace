package scheduler

import (
	"strconv"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestReceipts(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.Receipts - 1})
	s.refused(&record.KeepReceipt{Key: "first", Note: "a"}, record.Invalid, "feature level 5")
	s.do(&record.RaiseLevel{Level: since.Receipts})
	s.refused(&record.KeepReceipt{Key: "first", Note: strings.Repeat("a", MaxReceiptBytes+1)}, record.Invalid, "1 to 128 bytes")
	s.do(&record.KeepReceipt{Key: "first", Note: "a"})
	s.reload()
	s.refused(&record.KeepReceipt{Key: "first", Note: "b"}, record.Duplicate, "")
	for i := range MaxReceipts - 1 {
		s.do(&record.KeepReceipt{Key: strconv.Itoa(i), Note: "c"})
	}
	if own, foreign := s.state.Receipt("", "first"), s.state.Receipt("other", "first"); own != "a" || foreign != "" {
		t.Errorf("the note is %q, and another token gets %q", own, foreign)
	}
	records := len(s.state.settled())
	s.do(&record.KeepReceipt{Key: "last", Note: "d"})
	if s.state.Receipt("", "first") != "" || s.state.Receipt("", "0") != "c" || len(s.state.settled()) != records {
		t.Error("a further receipt must displace exactly the oldest")
	}
}
