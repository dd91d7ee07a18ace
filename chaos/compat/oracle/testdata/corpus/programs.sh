## temporary-files
#: farm --slots 1
module m <<'GO'
package m

import (
	"fmt"
	"os"
)

// Count unpacks its input into the temporary folder, and counts the files there.
func Count(n int) (int, error) {
	if err := os.WriteFile(fmt.Sprintf("%s/page-%d.txt", os.TempDir(), n), nil, 0o666); err != nil {
		return 0, err
	}
	pages, err := os.ReadDir(os.TempDir())
	return len(pages), err
}
GO
seq 6 | farm map --call Count ./m | jq -r -s 'if max == 1 then "each call finds only its own file" else "calls find earlier files" end'

## temporary-cache
#: farm --slots 1
module m <<'GO'
package m

import (
	"os"
	"sync"
)

var unpack = sync.OnceValue(func() error { return os.Mkdir(os.TempDir()+"/index", 0o777) })

// Indexed reports whether the call finds what its process has unpacked.
func Indexed(int) (bool, error) {
	err := unpack()
	_, missing := os.Stat(os.TempDir() + "/index")
	return missing == nil, err
}
GO
seq 6 | farm map --call Indexed ./m | jq -r -s 'if all then "each call finds the cache" else "calls miss the cache" end'

## results
module m <<'GO'
package m

import "errors"

type Problem struct{ Code int }

func (p *Problem) Error() string { return "problem" }

type Report struct {
	Text string
	Err  error
}

func Check(kind string) Report {
	switch kind {
	case "field":
		return Report{Err: errors.New("late")}
	case "bytes":
		return Report{Text: "\xff"}
	case "panic":
		panic("boom")
	}
	return Report{Text: kind}
}

func Pair(n int) (int, *Problem) {
	if n == 2 {
		return 0, &Problem{7}
	}
	return n, nil
}
GO
printf '%s\n' fine field bytes panic | farm map --format text --max-failures -1 --call Check ./m # exits 1
seq 2 | farm map --max-failures -1 --call Pair ./m # exits 0 1

## main
module m <<'GO'
package main

import (
	"fmt"
	"os"
)

func main() {
	text, err := os.ReadFile("note.txt")
	fmt.Printf("%q %q %v\n", os.Args[1:], text, err)
	os.Mkdir("reports", 0o777)
	os.WriteFile("reports/report.txt", text, 0o666)
	if len(os.Args) > 2 {
		os.Exit(5)
	}
}
GO
echo "round $ROUND" >note.txt
farm submit --file note.txt --out-dir out ./m -- one
farm submit --file note.txt --out-dir lost ./m -- one two # exits 1

## continued-by-a-later-version
# The release begins a job and adds a schedule. The version under test repeats the commands with the same code.
module m <<'GO'
package main

func Square(n int) int { return n * n }

func main() {}
GO
printf '1\n2\nthree\n' | "$RELEASE" map --id "long$ROUND" --call Square ./m >/dev/null # exits 1 2
seq 3 | farm map --id "long$ROUND" --call Square ./m
"$RELEASE" cron add "yearly$ROUND" @yearly ./m
farm cron add "yearly$ROUND" @yearly ./m

## methods
module m <<'GO'
package m

import "errors"

type Till struct {
	Coins []int
	sales int
	seen  map[int]bool `farm:"-"`
}

// Take counts a sale before it refuses a coin, so a failure must undo the count.
func (t *Till) Take(coin int) (int, error) {
	t.sales++
	if coin <= 0 {
		return 0, errors.New("no coin")
	}
	t.Coins = append(t.Coins, coin)
	return len(t.Coins), nil
}
GO
farm submit --ns 'till{1..2}' --call Till.Take --json-input 5 ./m
farm submit --ns till1 --call Till.Take --json-input 0 ./m # exits 1
farm exec till1 'Coins[0] *= 2; sales'
farm submit --ns till1 --call Till.Take --json-input 1 ./m
farm gather 'till*' Coins
farm get till1 seen || echo "no variable"

## requests-of-a-loop
module m <<'GO'
package m

import (
	"farm"
	"fmt"
)

type Trader struct{ Answer string }

func (t *Trader) Bid(how string) { farm.To("t-shop").Reply((*Trader).Learn).Send((*Trader).Sell, how) }

func (t *Trader) Insist(how string) {
	farm.To("t-shop").With(farm.Task{Retries: 1}).Reply((*Trader).Learn).Send((*Trader).Sell, how)
}

func (t *Trader) Sell(how string) (int, error) {
	if how == "crash" && farm.Attempt() == 1 {
		panic("the till is stuck")
	}
	return 0, fmt.Errorf("sold out in attempt %d", farm.Attempt())
}

func (t *Trader) Learn(r farm.Reply[int]) { t.Answer = r.Err.Error() }
GO
farm deploy --ns 't-*=Trader' ./m >/dev/null
# trade BUYER METHOD HOW prints the answer that a buyer gets in a loop with retries.
trade() {
	farm call --rounds 1 --retries 4 --backoff 10ms "t-$1$ROUND" "$2" "$3" >/dev/null &&
		farm get "t-$1$ROUND" Answer || echo "the loop has failed"
}
trade declined Bid decline
trade insisting Insist decline
trade crashed Bid crash
