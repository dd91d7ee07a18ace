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
// only reads a third one. Every call returns the accounts as it has found them.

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

// banking is a mix of the calls on ledgers. Each opSend includes an opReceive and an opReply.
var banking = map[string]int{opTransfer: 10, opAbort: 2, opUpdate: 5, opHandlerTx: 5, opSend: 4, opAudit: 4, opPull: 10}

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
// not be given up use the context "patient". The cells use the default engine, because yaegi cannot
// import namespaces.
func (l *load) ledgerCall(patient, ctx context.Context, c *tasks.Client, o *Op, r *rand.Rand) {
	var err error
	o.Namespace, err = l.present(fmt.Sprint("ledger-", r.IntN(ledgers)), func(name string) error {
		_, err := c.View(accountNames(name, allAccounts())...).Exec(patient, fmt.Sprintf(accountSource, firstBalance))
		return err
	})
	if err == nil && o.Kind == opSend {
		o.To, err = l.present(fmt.Sprint("mailbox-", o.Client), func(name string) error {
			_, err := c.Namespace(name).Exec(patient, mailboxSource)
			return err
		})
	}
	if err != nil {
		if !errors.Is(patient.Err(), context.Canceled) {
			l.violate(promiseLive, "cannot create a namespace: %v", err)
		}
		return
	}
	o.Accounts = r.Perm(ledgerAccounts)
	if o.Kind != opAudit && o.Kind != opPull {
		o.Accounts = o.Accounts[:3] // the payer, the receiver, and one that is only read
	}
	switch o.Kind {
	case opPull:
		l.pullLedger(ctx, c, o)
	case opUpdate:
		l.updateLedger(ctx, c, o)
	case opSend:
		l.converse(patient, c, o) // the waiting tasks would never end if the sender gave up
	default:
		o.Task = tasks.NewID()
		l.runOnLedger(ctx, c, l.history.call(o))
	}
}

// ledgerTask returns the task of a call.
func ledgerTask(o *Op) tasks.Task {
	names := accountNames(o.Namespace, o.Accounts)
	if o.Kind == opHandlerTx {
		input, _ := json.Marshal(transferOrder{names, o.Arg, slowTransfer}) // cannot fail
		return tasks.Task{ID: o.Task, Handler: transferHandler, Input: input}
	}
	imports, seen := []string{`"farm"`, `"strconv"`, `"time"`}, ""
	for i, name := range names {
		imports = append(imports, fmt.Sprintf("a%d %q", i, "ns/"+name))
		seen += fmt.Sprintf("a%d.Account, ", i)
	}
	if o.Sender != "" {
		imports = append(imports, fmt.Sprintf("mailbox %q", "ns/"+o.To))
	}
	args := map[string]string{"amount": fmt.Sprint(o.Arg), "mailbox": o.To, "sender": o.Sender}
	if o.Arg%3 == 0 { // a third of the transfers are slow
		args["pause"] = slowTransfer.String()
	}
	return tasks.Task{ID: o.Task, Args: args,
		Source: fmt.Sprintf("import (%s)\nseen := []any{%s}\n%sseen", strings.Join(imports, "; "), seen, ledgerSources[o.Kind])}
}

// runOnLedger runs the task of a call that is in the history.
func (l *load) runOnLedger(ctx context.Context, c *tasks.Client, o *Op) {
	i, err := c.Run(ctx, ledgerTask(o))
	l.answer(o, err, i)
}

// converse submits two tasks that wait for messages, and then runs the sender.
func (l *load) converse(ctx context.Context, c *tasks.Client, send *Op) {
	send.Task = tasks.NewID()
	receive, reply := *send, *send
	receive.Kind, receive.Accounts, reply.Kind = opReceive, nil, opReply
	var waiting sync.WaitGroup
	for _, o := range []*Op{&receive, &reply} {
		o.Task, o.Sender = tasks.NewID(), send.Task
		if _, err := c.Submit(ctx, ledgerTask(l.history.call(o))); err != nil {
			l.answer(o, err, nil)
			continue
		}
		waiting.Go(func() {
			i, err := c.Wait(ctx, o.Task)
			l.answer(o, err, i)
		})
	}
	l.runOnLedger(ctx, c, l.history.call(send))
	waiting.Wait()
	// This check cannot wait for the end of the run, because the next message to the mailbox would
	// wake the task.
	if send.Outcome == answered && receive.Outcome == unknown && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		l.violate(promiseWaits, "task %s still waits for the messages of task %s", receive.Task, send.Task)
	}
}

func (l *load) pullLedger(ctx context.Context, c *tasks.Client, o *Op) {
	l.history.call(o)
	var err error
	o.Seen, err = tasks.DeclareVar[Account]("Account").Pull(ctx, c.View(accountNames(o.Namespace, o.Accounts)...))
	l.answer(o, err, nil)
}

// receiptOf returns the variable that an opUpdate sets together with the accounts. The call has no
// task ID, so only its receipt settles it if the answer is lost.
func receiptOf(o *Op) (namespace, key string) {
	return fmt.Sprintf("%s-receipts-%d", o.Namespace, o.Client), fmt.Sprint("call", o.N)
}

func (l *load) updateLedger(ctx context.Context, c *tasks.Client, o *Op) {
	receipts, key := receiptOf(l.history.call(o))
	order := transferOrder{Accounts: accountNames(o.Namespace, o.Accounts), Amount: o.Arg}
	l.answer(o, c.Update(ctx, func(tx *tasks.Tx) (err error) {
		if o.Seen, err = order.execute(ctx, tx); err != nil {
			return err
		}
		return tx.Namespace(receipts).Set(key, true)
	}), nil)
}

// transferOrder is a transfer for compiled code.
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
