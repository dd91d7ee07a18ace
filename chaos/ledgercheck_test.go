package chaos

import (
	"testing"
	"time"
)

func TestLedgerCheckRejectsBadHistories(t *testing.T) {
	fresh, paid, got := Account{firstBalance, 0}, Account{firstBalance - 5, 1}, Account{firstBalance + 5, 1}
	// call returns a call with the amount 5. Each digit of accounts is an account.
	call := func(kind string, begin, end time.Duration, accounts string, seen ...Account) *Op {
		o := &Op{Kind: kind, Task: kind, Namespace: "ledger", Arg: 5, Call: begin, Return: end, Outcome: outcomeAnswered, Seen: seen}
		for _, digit := range accounts {
			o.Accounts = append(o.Accounts, int(digit-'0'))
		}
		if kind == opReceive || kind == opReply {
			o.Sender = opSend
		}
		return o
	}
	first := call(opSend, 10, 20, "012", fresh, fresh, fresh)
	unanswered := *first
	unanswered.Outcome = outcomeUnknown
	for _, c := range []struct {
		name, broken string
		history      []*Op
	}{
		{"reads during a transfer", "", []*Op{first, call(opPull, 11, 14, "01", paid, got), call(opAudit, 12, 15, "01", fresh, fresh)}},
		{"concurrent transfers", "", []*Op{first, call(opUpdate, 9, 19, "230", fresh, fresh, paid)}},
		{"late effect without an answer", "", []*Op{&unanswered, call(opPull, 30, 31, "01", fresh, fresh), call(opPull, 40, 41, "01", paid, got)}},
		{"waits", "", []*Op{first, call(opReceive, 1, 19, ""), call(opReply, 2, 30, "012", paid, got, fresh)}},

		{"half a transfer", promiseTransaction, []*Op{first, call(opPull, 11, 19, "01", paid, fresh)}},
		{"stale read with the right total", promiseTransaction, []*Op{first, call(opPull, 30, 31, "01", fresh, fresh)}},
		{"read from the future", promiseTransaction, []*Op{first, call(opAudit, 1, 2, "01", paid, got)}},
		{"lost update", promiseTransaction, []*Op{first, call(opHandlerTx, 10, 20, "034", fresh, fresh, fresh)}},
		{"write skew", promiseTransaction, []*Op{first, call(opUpdate, 10, 20, "230", fresh, fresh, fresh)}},
		{"double effect", promiseTransaction, []*Op{first, call(opPull, 30, 31, "01", Account{firstBalance - 10, 2}, Account{firstBalance + 10, 2})}},
		{"effect of a failed transfer", promiseTransaction, []*Op{call(opPull, 30, 31, "01", paid, got)}},
		{"missing result", promiseTransaction, []*Op{call(opTransfer, 10, 20, "012")}},
		{"observers disagree about the order", promiseTransaction, []*Op{first, call(opTransfer, 10, 20, "342", fresh, fresh, fresh),
			call(opPull, 10, 20, "0134", paid, got, fresh, fresh), call(opAudit, 10, 20, "0134", fresh, fresh, paid, got)}},
		{"message without a sender", promiseWaits, []*Op{call(opReceive, 1, 30, "")}},
		{"message before its sender", promiseWaits, []*Op{first, call(opReceive, 1, 2, "")}},
		{"reply before its sender", promiseWaits, []*Op{call(opSend, 10, 20, "012", paid, got, fresh), call(opReply, 1, 30, "012", fresh, fresh, fresh)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := &harness{dir: t.TempDir(), history: &history{}, report: &Report{}, options: RunOptions{Logf: t.Logf}}
			if err := x.checkLedgerHistory(c.history); err != nil {
				t.Fatal(err)
			}
			broken := ""
			for _, v := range x.report.Violations {
				broken += v.Promise
			}
			if broken != c.broken {
				t.Errorf("the broken promises are %q, want %q", broken, c.broken)
			}
		})
	}
}
