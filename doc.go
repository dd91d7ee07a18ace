// Package farm is for the Go code that farm compiles and runs: the methods of contexts and objects,
// and the functions of jobs. Clients and handlers use package [farm/tasks] instead.
//
// A program imports this package as "farm". The farm that builds the program supplies it, so only
// the plain go command needs a dependency on this module.
//
// # Contexts and objects
//
// A method runs in a namespace, whose variables are the fields of its receiver. Its fields and its
// messages commit together. If it returns an error or panics, nothing changes.
//
//	type Account struct{ Money int }
//
//	func (a *Account) Deposit(n int) int {
//		a.Money += n
//		return a.Money
//	}
//
//	func (a *Account) Pay(to string, n int) error {
//		if n < 0 || n > a.Money {
//			return errors.New("invalid amount")
//		}
//		a.Money -= n
//		farm.To(to).Send((*Account).Deposit, n)
//		return nil
//	}
//
// A deployment makes each namespace of a pattern one such object:
//
//	farm deploy --ns 'acct-*=Account' ./bank
//	farm call acct-7 Account.Deposit 100
//
// [To] begins each [Message], which can also be a timer or ask for a [Reply]. [Namespace] names the
// object, and [RemoveNamespace] ends it. Package [farm/farmtest] runs all of this in a unit test.
//
// A step calls a method in each namespace of a group, and a loop repeats it. [Round] and [Group]
// tell the method its place, and [VoteToStop] ends the loop early.
//
// # The running task
//
// [TaskID] is the same in each attempt, so it serves as an idempotency key. [Arg] reads the
// arguments of the task, [Logf] and [Progress] report to its user, and [Submit] adds a subtask.
//
// One process serves many tasks. So the functions that describe the task panic in init functions
// and in the values of package-level variables, unless the task runs the function main. In a
// process that no worker has started, they describe an empty task. Sending, submitting and removing
// panic there, except in a test.
//
// Cells, the lines of Go that "farm exec" runs, have a package farm too. It adds Wait, and lacks
// To, CancelTimer, ExactResult and RemoveNamespace. The functions whose names begin with Internal
// serve only the code that farm generates.
package farm
