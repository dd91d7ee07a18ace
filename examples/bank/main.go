// Command bank moves money between 1,000 accounts, each of which is a namespace. Meanwhile two
// auditors add up all accounts again and again, and must always find the same total.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"

	"farm/tasks"
)

const (
	accounts = 1000
	deposit  = 100 // first balance of each account
	clients  = 32
	orders   = 50 // of each client
)

// transfer is a cell that changes two accounts, or none. All transfers share its compiled code,
// because they differ only in the paths of the imports and in an argument.
const transfer = `
import (
	"farm"
	"strconv"

	from "ns/%s"
	to "ns/%s"
)

amount, _ := strconv.Atoi(farm.Arg("amount"))
from.Orders++
if from.Money >= amount {
	from.Money -= amount
	to.Money += amount
}`

type bank struct {
	farm     *tasks.Client
	accounts []string
}

// order moves a random amount between two random accounts.
func (b bank) order(ctx context.Context) {
	_, err := b.farm.Run(ctx, tasks.Task{
		Source: fmt.Sprintf(transfer, b.accounts[rand.N(accounts)], b.accounts[rand.N(accounts)]),
		Args:   map[string]string{"amount": fmt.Sprint(1 + rand.N(deposit))},
	})
	check(err)
}

// sumHere adds up a variable of all accounts. Pull returns the values of one moment.
func (b bank) sumHere(ctx context.Context, variable string) (sum int) {
	values, err := tasks.DeclareVar[int](variable).Pull(ctx, b.farm.View(b.accounts...))
	check(err)
	for _, v := range values {
		sum += v
	}
	return sum
}

// sumInCell does the same on the farm, with a cell that imports all accounts.
func (b bank) sumInCell(ctx context.Context, variable string) (sum int) {
	var imports, terms []string
	for _, name := range b.accounts {
		imports = append(imports, fmt.Sprintf("import %q\n", "ns/"+name))
		terms = append(terms, name+"."+variable)
	}
	info, err := b.farm.Run(ctx, tasks.Task{Source: strings.Join(imports, "") + strings.Join(terms, " + ")})
	check(err)
	check(info.Decode(&sum))
	return sum
}

// openBank creates all accounts in one transaction.
func openBank(ctx context.Context, c *tasks.Client) bank {
	b := bank{farm: c}
	for i := range accounts {
		b.accounts = append(b.accounts, fmt.Sprint("account", i))
	}
	money, placed := tasks.DeclareVar[int]("Money"), tasks.DeclareVar[int]("Orders")
	check(c.Update(ctx, func(tx *tasks.Tx) error {
		for _, name := range b.accounts {
			account := tx.Namespace(name)
			if err := errors.Join(money.Set(ctx, account, deposit), placed.Set(ctx, account, 0)); err != nil {
				return err
			}
		}
		return nil
	}))
	return b
}

func main() {
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
	check(err)
	defer c.Close()
	b := openBank(ctx, c)

	var customers, auditors sync.WaitGroup
	for range clients {
		customers.Go(func() {
			for range orders {
				b.order(ctx)
			}
		})
	}
	var closed atomic.Bool
	audit := func(how string, sum func(context.Context, string) int) {
		audits := 0
		for ; !closed.Load(); audits++ {
			if total := sum(ctx, "Money"); total != accounts*deposit {
				log.Fatalf("an audit %s found a total of %d", how, total)
			}
		}
		fmt.Printf("all %d audits %s found the right total\n", audits, how)
	}
	auditors.Go(func() { audit("with Pull", b.sumHere) })
	auditors.Go(func() { audit("in a cell", b.sumInCell) })
	customers.Wait()
	closed.Store(true)
	auditors.Wait()
	fmt.Printf("after %d orders the accounts hold %d\n", b.sumHere(ctx, "Orders"), b.sumHere(ctx, "Money"))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
