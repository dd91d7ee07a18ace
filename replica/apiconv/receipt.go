package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// keepReceipt returns the operation that stores a receipt, a note that a token keeps under a key.
// The operation only reads the receipt if the note is empty.
func keepReceipt(q *api.Receipt, token string) *Operation {
	reply := func(s *scheduler.State) *api.Reply {
		return &api.Reply{Result: &api.Reply_Receipt{Receipt: &api.Receipt{Key: q.GetKey(), Note: s.Receipt(token, q.GetKey())}}}
	}
	if q.GetNote() == "" {
		return &Operation{Reply: reply}
	}
	return Change(&record.KeepReceipt{Key: q.Key, Note: q.Note}, reply)
}
