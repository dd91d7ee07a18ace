package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// keepReceipt returns the operation that stores a receipt: a note that a token keeps under a key,
// so that a client can repeat a request to cancel, retry or remove without a second effect. These
// are not the receipts of namespaces. A request without a note only reads the receipt. by is the ID
// of the token.
func keepReceipt(req *api.Receipt, by string) *Operation {
	reply := func(s *scheduler.State) *api.Reply {
		receipt := &api.Receipt{Key: req.GetKey(), Note: s.Receipt(by, req.GetKey())}
		return &api.Reply{Result: &api.Reply_Receipt{Receipt: receipt}}
	}
	if req.GetNote() == "" {
		return &Operation{Reply: reply}
	}
	return Change(&record.KeepReceipt{Key: req.Key, Note: req.Note}, reply)
}
