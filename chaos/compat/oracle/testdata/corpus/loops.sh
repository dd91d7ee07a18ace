## rounds
farm exec 'ring{0..1}' 'import "farm"; sum, broken := 0, true; func Add(n int) { sum += n }'
turn='names, me := farm.Group(); if broken && farm.Round() == 3 { panic("broken") }; farm.Send(names[1-me], "Add", farm.Round()*(me+1)); sum'
farm exec --id "ring$ROUND" --rounds 2 'ring{0..1}' "$turn"
farm exec --id "ring$ROUND" --rounds 4 'ring{0..1}' "$turn" # exits 1
farm task show -o '{{.state}} {{.done}}' "ring$ROUND"
farm set 'ring{0..1}' broken false
farm exec --id "ring$ROUND" --rounds 4 --resume '{}' 'ring{0..1}' "$turn"
farm task wait "ring$ROUND"
farm get 'ring{0..1}' sum
farm exec --rounds 9 'ring{0..1}' 'sum++; if farm.Round() == 3 { farm.VoteToStop() }; sum'

## file-of-the-last-round
# Each round replaces the same file.
module fit <<'GO'
package fit

import (
	"fmt"
	"os"
)

type Model struct{ Weight int }

func (m *Model) Epoch() error {
	m.Weight += 2
	return os.WriteFile("model.txt", fmt.Appendln(nil, m.Weight), 0o644)
}
GO
farm submit --ns model --rounds 5 --out-dir one --call Model.Epoch ./fit
cat one/model.txt
farm submit --ns 'model{0..1}' --rounds 3 --out-dir both --call Model.Epoch ./fit

## files-of-all-rounds
module film <<'GO'
package film

import (
	"farm"
	"fmt"
	"os"
)

type Reel struct{ Sum int }

func (r *Reel) Shoot() error {
	r.Sum += farm.Round()
	if farm.Round()%2 == 1 {
		return nil
	}
	return os.WriteFile(fmt.Sprint("frame-", farm.Round()), fmt.Appendln(nil, r.Sum), 0o644)
}
GO
farm submit --ns reel --rounds 5 --out-dir plain --call Reel.Shoot ./film
grep -r . plain | sort
farm submit --id "film$ROUND" --ns 'reel{0..1}' --rounds 5 --store-every 1h --out-dir stretched --call Reel.Shoot ./film
farm task wait --out-dir again "film$ROUND"
diff -r stretched again

## store-every
farm exec 'cell{0..1}' - <<'GO'
import ("farm"; "fmt")

sum, broken := 0, true

func Add(n int) { sum += n }

func turn() int {
	names, me := farm.Group()
	if me == 0 {
		fmt.Println("has", sum)
	}
	if me == 1 && farm.Round() == 5 {
		farm.Logf("warning: too warm")
	}
	if me == 1 && broken && farm.Round() == 8 {
		panic("broken")
	}
	farm.Send(names[1-me], "Add", farm.Round()*(me+1))
	return sum
}
GO
farm exec --id "grow$ROUND" --rounds 6 --store-every 1h 'cell{0..1}' 'turn()'
farm logs -o '{{if not .stderr}}{{.round}} {{.namespace}} {{.text}}{{end}}' "grow$ROUND" | grep .
farm task show -o '{{.state}} {{.done}} {{.store_every}} {{.value}} {{range .series}}{{.round}}:{{.value}} {{end}}' "grow$ROUND"
farm task show -o '{{.warnings}}' "grow$ROUND" | grep -o 'too warm'
# The releases show different rounds after a failure, but the same result after the retry.
farm exec --id "grow$ROUND" --rounds 9 --store-every 1h 'cell{0..1}' 'turn()' # exits 1
farm task show -o '{{.state}} {{.failed_round}}' "grow$ROUND"
farm set cell1 broken false
farm task retry "grow$ROUND"
farm task wait "grow$ROUND"
farm get 'cell{0..1}' sum

## script-starts-again
# The second round skips the setup, and continues the loop.
farm exec --id code 'lab{0..1}' 'var (sum int; part []int); func add() { for _, n := range part { sum += n } }'
farm set --id data 'lab{0..1}' sum 100
echo '[1, 2, 3, 4]' | farm scatter --id data 'lab{0..1}' part -
farm exec --id lab --rounds $((ROUND * 3)) 'lab{0..1}' 'add()'
farm get 'lab{0..1}' sum
farm set --id data 'lab{0..1}' sum 101 # exits 4

## sigterm
# terminate FLAGS starts a step in a paused queue, and ends its command when both parts wait.
terminate() {
	farm queue pause later
	farm exec --queue later "$@" 'n{0..1}' 'n++' &
	eventually both_wait
	kill $!
	wait $!
	farm queue resume later
}
both_wait() { [ "$(farm task list --queue later --state queued -o '{{.namespace}}' | sort | xargs)" = 'n0 n1' ]; }
farm exec 'n{0..1}' 'n := 0'
terminate --id "loop$ROUND" --rounds 3
farm task wait "loop$ROUND"
farm get 'n{0..1}' n
terminate --id "step$ROUND"
farm exec --queue later --id "step$ROUND" 'n{0..1}' 'n++'
farm get 'n{0..1}' n
