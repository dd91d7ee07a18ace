package scheduler

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client call that creates a task or job is repeatable through its ID. One that cancels, retries
// or removes something leaves no such trace, so its client stores a receipt: a short note under a
// key of its choice, which no later client call can change. The receipts of different tokens are
// separate. They form a ring, in which each new one displaces the oldest:
//
//	rq/k/<token>/<key>   the note
//	rq/n/<slot>          the key of the record in that slot of the ring
//	rq                   the number of receipts so far
//
// These receipts of client calls have nothing to do with the receipts in the ledger of a namespace.

// Limits of receipts.
const (
	MaxReceipts     = 100_000
	MaxReceiptBytes = 128 // of a key, and of a note
)

const (
	receiptCountKey   = "rq"
	receiptSlotPrefix = "rq/n/"
)

func receiptKey(token, key string) string { return "rq/k/" + token + "/" + key }

// keepReceipt stores a note for the token of the command, unless its key has one already.
func (s *State) keepReceipt(cmd *record.KeepReceipt) record.Result {
	switch {
	case s.Level < since.Receipts:
		return record.Refuse(record.Invalid, "the farm keeps receipts only from feature level %d on", since.Receipts)
	case cmd.Key == "" || cmd.Note == "" || max(len(cmd.Key), len(cmd.Note)) > MaxReceiptBytes:
		return record.Refuse(record.Invalid, "the key and the note of a receipt must have 1 to %d bytes", MaxReceiptBytes)
	case s.Receipt(s.access.Actor, cmd.Key) != "":
		return record.Result{Code: record.Duplicate}
	}
	count, err := record.ReadNumber(s.rec.Get(receiptCountKey))
	if err != nil {
		panic("scheduler: the number of receipts: " + err.Error())
	}
	slot := string(binary.BigEndian.AppendUint64([]byte(receiptSlotPrefix), count%MaxReceipts))
	if oldest := s.rec.Get(slot); oldest != nil {
		s.rec.Delete(string(oldest[1:])) // the first byte is the format
	}
	key := receiptKey(s.access.Actor, cmd.Key)
	s.rec.Put(key, append([]byte{record.RecordVersion}, cmd.Note...))
	s.rec.Put(slot, append([]byte{record.RecordVersion}, key...))
	s.rec.Put(receiptCountKey, wire.AppendUint([]byte{record.RecordVersion}, count+1))
	return record.Result{Code: record.OK}
}

// Receipt returns the note that a token has stored under a key, or "".
func (s *State) Receipt(token, key string) string {
	if b := s.rec.Get(receiptKey(token, key)); b != nil {
		return string(b[1:]) // without the format byte
	}
	return ""
}
