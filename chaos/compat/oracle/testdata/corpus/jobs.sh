## results
cat >f.go <<'GO'
import "errors"

type Point struct {
	X    int
	Half float64 `json:"half"`
}

func Locate(n int) Point { return Point{n, float64(n) / 2} }

func Odd(n int) (int, error) {
	if n%2 == 0 {
		return 0, errors.New("even")
	}
	return n, nil
}

var total int

func Add(p Point) int { total += p.X; return total }
GO
seq 3 | farm map --call Locate f.go
seq 2 | farm map --call Locate --json f.go
seq 2 | farm map --call Locate --with-inputs f.go
seq 4 | farm map --call Locate --fold sum:Add f.go
seq 4 | farm map --call Locate --fold sum:Add --continue f.go
seq 3 | farm map --id odd --max-failures -1 --call Odd f.go # exits 1
farm job failures -o '{{.position}} {{.error.kind}} {{.error.message}}' odd
farm job results --max-failures -1 --with-inputs odd # exits 1
seq 4 | farm map --id odd --max-failures -1 --call Locate f.go # exits 4
farm map --call Locate f.go </dev/null
echo 1 | farm map --call Missing f.go # exits 1 2
farm job show unknown # exits 1

## retry-timeout
# The flag limits the time to reach the farm. The inputs take longer, and must succeed.
seq 2 | farm run --id "night$ROUND" --max-failures -1 --shell -- "test -e $PWD/up$ROUND && sleep 10 && echo {}" # exits 1
touch "up$ROUND"
farm job retry --timeout 5s "night$ROUND"
farm job wait "night$ROUND" # exits 0 1
farm job show -o '{{.state}}' "night$ROUND"

## failure-limit
echo 'func Odd(n int) int { return 1 / (n % 2) }' >odd.go
# The pause keeps the failure from stopping the job before the command has submitted all of it.
farm queue pause default
seq 2 | farm map --id "detached$ROUND" --detach --max-failures 0 --call Odd odd.go
farm queue resume default
farm job wait "detached$ROUND" # exits 1
farm job show -o '{{.state}}' "detached$ROUND"
seq 2 | farm map --id "free$ROUND" --detach --call Odd odd.go
farm job wait "free$ROUND" # exits 1
farm job show -o '{{.state}}' "free$ROUND"
farm job retry "free$ROUND"
farm job wait "free$ROUND" # exits 1

## signals
# stop SIGNAL starts a job that no worker can run, and ends its command when that has submitted all and only waits.
stop() {
	set -m
	seq 2 | farm run --id "$1$ROUND" --label zone=none -- echo {} 2>"$ROOT/$1$ROUND" &
	set +m
	eventually grep -qs zone=none "$ROOT/$1$ROUND"
	eventually submitted "$1$ROUND"
	kill -"$1" $!
	wait $!
}
submitted() { [ "$(farm job show -o '{{.state}}' "$1")" = running ]; }
stop INT # exits 130
farm job show -o '{{.state}}' "INT$ROUND"
stop TERM # exits 130 143
farm job show -o '{{.state}}' "TERM$ROUND"

## joined-tasks
cat >f.go <<'GO'
import "farm"

func Spawn(n int) int {
	farm.Submit(farm.Task{Source: `panic("child")`})
	return n
}
GO
echo 1 | farm map --id "joined$ROUND" --call Spawn f.go # exits 0 1
farm job wait "joined$ROUND" # exits 0 1
farm job results "joined$ROUND" # exits 0 1
farm submit -c 'import ("fmt"; "strings"); for range 3000 { fmt.Println(strings.Repeat("x", 999)) }' >/dev/null # exits 0 1

## removed-subtask
cat >rows.go <<'GO'
import ("farm"; "fmt")

// Import inserts the row 3 into a table. Its ID keeps a second map from inserting the row twice.
func Import(table string) string {
	farm.Submit(farm.Task{ID: table + "-row", InJob: true, Namespace: table, Source: fmt.Sprintf("Insert(%d)", 3)})
	return table
}
GO
# import TABLE JOB runs a map, and prints the state of its job.
import() {
	echo "\"$1\"" | farm map --detach --id "$2" --call Import rows.go >/dev/null
	farm job wait "$2"
	farm job show -o '{{.state}}' "$2"
}
# mend TABLE lets the row fail, and then removes the cause and the task.
mend() {
	farm exec "$1" 'var (rows = []int{1, 2}; locked = true); func Insert(n int) { if locked { panic("locked") }; rows = append(rows, n) }'
	import "$1" "$1-first"
	farm set "$1" locked false && farm task remove "$1-row"
}
mend "mapped$ROUND"
import "mapped$ROUND" "second$ROUND"
farm get "mapped$ROUND" rows
mend "retried$ROUND"
farm job retry "retried$ROUND-first" >/dev/null && farm job wait "retried$ROUND-first"; farm get "retried$ROUND" rows
import "retried$ROUND" "third$ROUND" >/dev/null; farm get "retried$ROUND" rows

## interrupted-step
#: farm --slots 2
# interrupt NAME FLAGS... ends a step with Ctrl-C while its parts run, and then repeats its command.
interrupt() {
	local step=(farm exec --id "$1" "${@:2}" "$1-{0..1}" 'if slow { time.Sleep(time.Hour) }; n++')
	farm exec "$1-{0..1}" 'import "time"; slow, n := true, 0; _ = time.Hour'
	set -m
	"${step[@]}" &
	set +m
	eventually runs "$1-0" && eventually runs "$1-1"
	kill -INT $!
	wait $!
	farm exec "$1-{0..1}" 'slow = false'
	"${step[@]}"
	echo "exit $?, n = $(farm get "$1-0" n)"
}
runs() { [ "$(farm task show -o '{{.state}}' "$1")" = running ]; }
interrupt "plain$ROUND"
interrupt "once$ROUND" --fail-after-losses 1

## folds
cat >f.go <<'GO'
func Name(n int) string { return "n" }

func Twice(n int) int { return 2 * n }

var total int

func Add(n int) int { total += n; return total }
GO
seq 2 | farm map --call Name --fold names:Add f.go # exits 1 2
echo 'panic("no start"); func Add(n int) int { return n }' >bad.go; echo 'func Add(n int) int { return n }' >good.go
farm run --id "start$ROUND" --grid n=1 --fold start:Add --fold-source bad.go -- echo {n} # exits 1
farm run --id "start$ROUND" --grid n=1 --fold start:Add --fold-source good.go -- echo {n} # exits 0 4
seq 10 | farm map --call Twice --fold any:Add --fold-any-order f.go

## continued-by-a-later-version
# The release begins each job, and the version under test repeats the command.
printf ',name\n0,ann\n1,bob\n' >unnamed.csv
"$RELEASE" run --id table --in unnamed.csv -- echo {name}
farm run --id table --in unnamed.csv -- echo {name}
echo 'func Same(row any) any { return row }' >same.go
"$RELEASE" map --id rows --call Same --in unnamed.csv same.go
farm map --id rows --call Same --in unnamed.csv same.go
echo text >a.txt; chmod 664 a.txt
"$RELEASE" run --id files --files a.txt -- cat {}
farm run --id files --files a.txt -- cat {}
echo 'func Twice(n int) int { return 2 * n }' >twice.go
printf '1\n2\nthree\n' | "$RELEASE" map --id "cell$ROUND" --call Twice twice.go >/dev/null # exits 1 2
seq 3 | farm map --id "cell$ROUND" --call Twice twice.go

## tasks
farm submit --id once -c 'import "fmt"; fmt.Println("hello"); []int{1, 2}'
farm submit --id once -c '"other"' # exits 4
farm logs once
farm submit --id broken --retries 1 --backoff 0 -c 'panic("boom")' # exits 1
farm task show -o '{{.state}} {{.attempt}} {{.error.kind}}' broken
farm submit --timeout 100ms -c 'for {}' # exits 1
farm submit -c 'len(5)' # exits 1
farm submit --id later --detach --delay 1h -c 1
farm task wait --timeout 100ms later # exits 3
farm cron add --tz localtime -c 1 local @yearly # exits 0 1 2
farm cron add --tz Europe/Berlin -c 1 berlin @yearly
farm cron list -o '{{.name}}'

## large-message
farm exec inbox 'got := 0; func Take(xs []float64) { got = len(xs) + int(xs[len(xs)-1]) }'
farm submit --id "sender$ROUND" -c 'import "farm"; xs := make([]float64, 300_000); for i := range xs { xs[i] = 1.5 }; farm.Send("inbox", "Take", xs)'
farm task wait "sender$ROUND/1"
farm get inbox got

## removed-failure
cat >square.go <<'GO'
import ("farm"; "strings")

// Square fails for 2, except in the task that a retry of the job creates.
func Square(n int) int {
	if n == 2 && !strings.HasSuffix(farm.TaskID(), "/r1") {
		panic("on purpose")
	}
	return n * n
}
GO
seq 3 | farm map --id "squares$ROUND" --chunk 1 --max-failures -1 --call Square square.go # exits 0 1
farm task remove --job "squares$ROUND" --state failed
farm job results --max-failures -1 "squares$ROUND" # exits 0 1
farm job retry "squares$ROUND"
farm job results "squares$ROUND"
