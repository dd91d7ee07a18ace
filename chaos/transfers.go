package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// A ledger is a group of accounts, each of which is a namespace. A transfer changes two of them and
// only reads a third one. Every call returns the accounts as it has found them. This file makes
// such calls, and ledgercheck.go checks them.

// The kinds of calls on a ledger.
const (
	opTransfer  = "transfer"   // a transfer in a cell
	opAbort     = "abort"      // the same, but panic at the end
	opUpdate    = "update"     // a transfer with Client.Update
	opHandlerTx = "handler-tx" // a transfer with the Tx of a handler
	opSend      = "send"       // a transfer in a cell that also sends messages to a mailbox
	opReceive   = "receive"    // wait for these messages; no other change wakes the task
	opReply     = "reply"      // wait for these messages, and make a transfer
	opAudit     = "audit"      // read all accounts in a cell
	opPull      = "pull"       // read all accounts with Pull
)

const (
	ledgers         = 3
	ledgerAccounts  = 5
	firstBalance    = 20 // small, so that accounts often lack the money for a transfer
	transferHandler = "transfer"
	slowTransfer    = 20 * time.Millisecond // time between reads and writes, for conflicts and faults
)

// ledgerMix is a mix of the calls on ledgers. Each opSend includes an opReceive and an opReply.
var ledgerMix = map[string]int{opTransfer: 10, opAbort: 2, opUpdate: 5, opHandlerTx: 5, opSend: 4, opAudit: 4, opPull: 10}

// Account is the state of an account. Changes counts its transfers, so no two of its states are
// equal.
type Account struct{ Money, Changes int }

// afterTransfer returns two accounts after a transfer of amount, or of all the money if there is
// less.
func afterTransfer(from, to Account, amount int) (Account, Account) {
	amount = min(amount, from.Money)
	return Account{from.Money - amount, from.Changes + 1}, Account{to.Money + amount, to.Changes + 1}
}

// Parts of cells. They import the accounts of a call as a0, a1 and so on.
const (
	accountSource = `Account := struct{ Money, Changes int }{Money: %d}`
	mailboxSource = `Mail := map[string]string{}
func Deliver(sender, text string) { Mail[sender] += text }`
	transferSource = `amount, _ := strconv.Atoi(farm.Arg("amount"))
amount = min(amount, a0.Account.Money)
a0.Account.Money -= amount
a0.Account.Changes++
pause, _ := time.ParseDuration(farm.Arg("pause"))
time.Sleep(pause)
a1.Account.Money += amount
a1.Account.Changes++
`
	wholeMail  = "abc" // one letter per message
	sendSource = `for _, letter := range "` + wholeMail + `" {
	farm.Send(farm.Arg("mailbox"), "Deliver", farm.TaskID(), string(letter))
}
`
	waitSource = `farm.Wait(len(mailbox.Mail[farm.Arg("sender")]) >= len("` + wholeMail + `"))
`
)

// ledgerSources has the middle of the cell for each kind of call. ledgerTask adds the imports and
// the result.
var ledgerSources = map[string]string{
	opTransfer: transferSource,
	opAbort:    transferSource + "panic(\"no\")\n",
	opSend:     transferSource + sendSource,
	opReceive:  waitSource,
	opReply:    transferSource + waitSource, // the wait must undo the transfer
}

func allAccounts() []int {
	all := make([]int, ledgerAccounts)
	for i := range all {
		all[i] = i
	}
	return all
}

func accountNames(ledger string, accounts []int) (names []string) {
	for _, a := range accounts {
		names = append(names, fmt.Sprintf("%s-%d", ledger, a))
	}
	return names
}

// ledgerCall makes a call on a ledger. ctx can have a very short timeout, so the steps that must
// not be given up use prepareCtx. The cells use the default engine, because yaegi cannot import
// namespaces.
func (l *loadGenerator) ledgerCall(prepareCtx, ctx context.Context, client *tasks.Client, op *Op, r *rand.Rand) {
	var err error
	op.Namespace, err = l.currentGeneration(fmt.Sprint("ledger-", r.IntN(ledgers)), func(name string) error {
		_, err := client.View(accountNames(name, allAccounts())...).Exec(prepareCtx, fmt.Sprintf(accountSource, firstBalance))
		return err
	})
	if err == nil && op.Kind == opSend {
		op.To, err = l.currentGeneration(fmt.Sprint("mailbox-", op.Client), func(name string) error {
			_, err := client.Namespace(name).Exec(prepareCtx, mailboxSource)
			return err
		})
	}
	if err != nil {
		if !errors.Is(prepareCtx.Err(), context.Canceled) {
			l.violate(promiseLive, "cannot create a namespace: %v", err)
		}
		return
	}
	op.Accounts = r.Perm(ledgerAccounts)
	if op.Kind != opAudit && op.Kind != opPull {
		op.Accounts = op.Accounts[:3] // the payer, the receiver, and one that is only read
	}
	switch op.Kind {
	case opPull:
		l.pullLedger(ctx, client, op)
	case opUpdate:
		l.updateLedger(ctx, client, op)
	case opSend:
		l.sendToWaiters(prepareCtx, client, op) // the waiting tasks would never end if the sender gave up
	default:
		op.Task = tasks.NewID()
		l.runOnLedger(ctx, client, l.history.recordCall(op))
	}
}

// ledgerTask returns the task of a call.
func ledgerTask(op *Op) tasks.Task {
	names := accountNames(op.Namespace, op.Accounts)
	if op.Kind == opHandlerTx {
		input, _ := json.Marshal(transferOrder{Accounts: names, Amount: op.Arg, Pause: slowTransfer}) // cannot fail
		return tasks.Task{ID: op.Task, Handler: transferHandler, Input: input}
	}
	imports, seen := []string{`"farm"`, `"strconv"`, `"time"`}, ""
	for i, name := range names {
		imports = append(imports, fmt.Sprintf("a%d %q", i, "ns/"+name))
		seen += fmt.Sprintf("a%d.Account, ", i)
	}
	if op.Sender != "" {
		imports = append(imports, fmt.Sprintf("mailbox %q", "ns/"+op.To))
	}
	args := map[string]string{"amount": fmt.Sprint(op.Arg), "mailbox": op.To, "sender": op.Sender}
	if op.Arg%3 == 0 { // a third of the transfers are slow
		args["pause"] = slowTransfer.String()
	}
	return tasks.Task{ID: op.Task, Args: args,
		Source: fmt.Sprintf("import (%s)\nseen := []any{%s}\n%sseen", strings.Join(imports, "; "), seen, ledgerSources[op.Kind])}
}

// runOnLedger runs the task of a call that is in the history.
func (l *loadGenerator) runOnLedger(ctx context.Context, client *tasks.Client, op *Op) {
	info, err := client.Run(ctx, ledgerTask(op))
	l.recordAnswer(op, err, info)
}

// sendToWaiters submits two tasks that wait for messages, and then runs the sender.
func (l *loadGenerator) sendToWaiters(ctx context.Context, client *tasks.Client, send *Op) {
	send.Task = tasks.NewID()
	receive, reply := *send, *send
	receive.Kind, receive.Accounts = opReceive, nil
	reply.Kind = opReply
	var waiting sync.WaitGroup
	for _, op := range []*Op{&receive, &reply} {
		op.Task, op.Sender = tasks.NewID(), send.Task
		if _, err := client.Submit(ctx, ledgerTask(l.history.recordCall(op))); err != nil {
			l.recordAnswer(op, err, nil)
			continue
		}
		waiting.Go(func() {
			info, err := client.Wait(ctx, op.Task)
			l.recordAnswer(op, err, info)
		})
	}
	l.runOnLedger(ctx, client, l.history.recordCall(send))
	waiting.Wait()
	// This check cannot wait for the end of the run, because the next message to the mailbox would
	// wake the task.
	if send.Outcome == outcomeAnswered && receive.Outcome == outcomeUnknown && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		l.violate(promiseWaits, "task %s still waits for the messages of task %s", receive.Task, send.Task)
	}
}

func (l *loadGenerator) pullLedger(ctx context.Context, client *tasks.Client, op *Op) {
	l.history.recordCall(op)
	var err error
	op.Seen, err = tasks.DeclareVar[Account]("Account").Pull(ctx, client.View(accountNames(op.Namespace, op.Accounts)...))
	l.recordAnswer(op, err, nil)
}

// receiptOf returns the variable that an opUpdate sets together with the accounts. The call has no
// task ID, so if the answer is lost, only this receipt shows whether the call has taken effect.
func receiptOf(op *Op) (namespace, key string) {
	return fmt.Sprintf("%s-receipts-%d", op.Namespace, op.Client), fmt.Sprint("call", op.N)
}

func (l *loadGenerator) updateLedger(ctx context.Context, client *tasks.Client, op *Op) {
	receipts, key := receiptOf(l.history.recordCall(op))
	order := transferOrder{Accounts: accountNames(op.Namespace, op.Accounts), Amount: op.Arg}
	err := client.Update(ctx, func(tx *tasks.Tx) (err error) {
		if op.Seen, err = order.execute(ctx, tx); err != nil {
			return err
		}
		return tx.Namespace(receipts).Set(key, true)
	})
	l.recordAnswer(op, err, nil)
}

// transferOrder describes a transfer for opUpdate and opHandlerTx, which run no cell. Money moves
// from the first account to the second.
type transferOrder struct {
	Accounts []string
	Amount   int
	Pause    time.Duration
}

// execute makes the transfer, and returns the accounts before it.
func (o transferOrder) execute(ctx context.Context, tx *tasks.Tx) ([]Account, error) {
	// Half of the transfers load all accounts at once; otherwise each Get is a request.
	if o.Amount%2 == 0 {
		if err := tx.Load("Account", o.Accounts...); err != nil {
			return nil, err
		}
	}
	seen := make([]Account, len(o.Accounts))
	for i, name := range o.Accounts {
		if err := tx.Namespace(name).Get("Account", &seen[i]); err != nil {
			return nil, err
		}
	}
	from, to := afterTransfer(seen[0], seen[1], o.Amount)
	return seen, errors.Join(sleep(ctx, o.Pause), tx.Namespace(o.Accounts[0]).Set("Account", from), tx.Namespace(o.Accounts[1]).Set("Account", to))
}

func handleTransfer(ctx context.Context, o transferOrder) ([]Account, error) {
	return o.execute(ctx, tasks.FromContext(ctx).Tx(ctx))
}
